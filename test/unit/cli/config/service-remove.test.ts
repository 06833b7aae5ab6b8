import { expect, it } from "vitest"
import { stateLines } from "../../../../node-agent/cli/operator/release.ts"
import { refuseReferenced } from "../../../../node-agent/cli/operator/services.ts"
import { accepted, oneSite, parse, service } from "../../../support/config-builder.ts"

const config = accepted(
  parse({
    ...oneSite(),
    service: [
      service("db"),
      service("app", { after: ["db"], only_with: ["db"] }),
      service("backup", { anti_affinity: ["db"] }),
    ],
  }),
)

it("service remove names the services that refer to the service, and their keys", () => {
  expect(() => refuseReferenced(config, "db")).toThrow(
    "cannot remove service db: app refers to it in after, app refers to it in only_with, backup refers to it in anti_affinity.",
  )
  expect(() => refuseReferenced(config, "db")).toThrow("from a copy of /etc/quorumbeat/cluster.toml")
  expect(() => refuseReferenced(config, "app")).not.toThrow()
})

const standby = { role: "standby", id: "1", isRunning: false } as const

it.each([
  ["a stopped standby that was in sync", standby, ["a1", "a2"], true],
  ["a standby that was not in sync", standby, ["a1"], false],
  ["a standby of a primary that may lack writes", standby, undefined, false],
  ["a running standby", { ...standby, isRunning: true }, ["a1", "a2"], false],
  ["a writable server", { ...standby, role: "writable" }, ["a1", "a2"], false],
  ["another database", { ...standby, id: "2" }, ["a1", "a2"], false],
  ["a node that was not checked", undefined, ["a1", "a2"], false],
] as const)("whether service remove advises deleting data: %s", (_, copy, covers, isAdvised) => {
  const copies = [
    { node: "a1", copy: { ...standby, role: "writable" } },
    { node: "a2", copy },
  ] as const
  expect(stateLines(copies, { primary: "a1", advice: "", covers })[1]?.includes("Delete")).toBe(isAdvised)
})

it("service remove says so if a restarted agent has made the last primary a standby again", () => {
  const copies = ["a1", "a2"].map((node) => ({ node, copy: standby }))
  const [own, other] = stateLines(copies, { primary: "a1", advice: "Start it.", covers: ["a1", "a2"] })
  expect(own).toMatch(/standby again.*Leave the cluster/)
  expect(other).not.toContain("Delete")
})
