import { describe, expect, it } from "vitest"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import { fileDifferences } from "../../../../protocol/configuration/change/texts.ts"
import {
  accepted,
  node,
  oneSite,
  type Plain,
  parse,
  resource,
  service,
} from "../../../support/config-builder.ts"

const address = (value: string) =>
  service("web", { resource: [{ kind: "ip", name: "address", address: value }] })

function between(own: Plain, other: Plain): readonly string[] {
  return fileDifferences(
    accepted(parse({ ...oneSite(), ...own })),
    accepted(parse({ ...oneSite(), ...other })),
    kinds,
  )
}

describe("[LC7] differences between two configurations", () => {
  it.each<[string, Plain, Plain, readonly string[]]>([
    ["nothing", {}, {}, []],
    [
      "an address",
      { service: [address("10.0.0.50/24")] },
      { service: [address("10.0.0.51/24")] },
      ["service web: address 10.0.0.50/24 in the file, 10.0.0.51/24 in the cluster"],
    ],
    [
      "a timing, by its key",
      { timings: { lease_ms: 600 } },
      { timings: { lease_ms: 700 } },
      ["timings: lease_ms 600 in the file, 700 in the cluster"],
    ],
    ["a service", { service: [address("10.0.0.50/24")] }, {}, ["service web: only in the file"]],
    ["a node", {}, { node: [1, 2, 3, 4].map((id) => node(id, "north")) }, ["node n4: only in the cluster"]],
    [
      "the id of a node",
      { node: [node(1, "north"), node(2, "north"), node(3, "north", { id: 7 })] },
      {},
      ["node n3: id 7 in the file, 3 in the cluster"],
    ],
    [
      "the kind of a resource, without its keys",
      { service: [service("db", { resource: [{ kind: "systemd", name: "dbd", unit: "db.service" }] })] },
      { service: [service("db")] },
      ["service db: kind systemd in the file, command in the cluster"],
    ],
    [
      "a setting that one of them leaves out",
      { service: [service("db", { failback_after_s: 60 })] },
      { service: [service("db")] },
      ["service db: failback_after_s 60 in the file, not set in the cluster"],
    ],
    ["only the version", { version: 2 }, {}, ["version 2 in the file, 1 in the cluster"]],
  ])("name %s", (_, own, other, expected) => {
    expect(between(own, other)).toEqual(expected)
  })

  it("never show what may be a secret", () => {
    const db = (password: string) =>
      service("db", {
        resource: [resource("dbd", { environment: { PGPASSWORD: password }, start: ["/bin/db", password] })],
      })
    expect(between({ service: [db("hunter2")] }, { service: [db("swordfish")] })).toEqual([
      "service db: start differs",
      "service db: environment.PGPASSWORD differs",
    ])
  })
})
