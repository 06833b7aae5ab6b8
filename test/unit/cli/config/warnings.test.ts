import { describe, expect, it } from "vitest"
import { lowerTokenLines } from "../../../../node-agent/cli/config/preview/fencing-tokens.ts"
import { warningsOf } from "../../../../node-agent/cli/config/warnings.ts"
import { ticketName } from "../../../../protocol/units.ts"
import { twoSites } from "../../../support/config-builder.ts"
import { clusterConfig } from "../../control/fixtures.ts"

const address = { kind: "ip", name: "address", address: "10.0.0.60/24" }
const command = { kind: "command", name: "own", stop: ["/bin/x"], monitor: ["/bin/x"] }

describe("[G1] a service whose proof is the gate", () => {
  it.each([
    ["a file system", { kind: "ocf", agent: "ocf:heartbeat:Filesystem" }],
    ["a database agent", { kind: "ocf", agent: "ocf:heartbeat:pgsql" }],
    ["a database unit", { kind: "systemd", unit: "postgresql@15-main.service" }],
    ["a mount unit", { kind: "systemd", unit: "srv-db.mount" }],
    ["a database program", { ...command, start: ["/usr/bin/pg_ctl", "start"] }],
  ])("gets a warning with %s", (_what, resource) => {
    const warnings = warningsWith("gate", { ...resource, name: "data" })
    expect(warnings).toEqual([
      expect.stringMatching(/^service db: proof = "gate" only blocks .* of data while/),
    ])
    expect(warningsWith("operator", { ...resource, name: "data" })).toEqual([])
  })

  it.each([
    { kind: "systemd", unit: "nginx.service" },
    { kind: "ocf", agent: "ocf:heartbeat:apache" },
    { ...command, start: ["/usr/local/bin/proxy"] },
  ])("gets none with %j", (resource) => {
    expect(warningsWith("gate", { ...resource, name: "data" })).toEqual([])
  })
})

it("[G1] a file system on a replicated disk gets no warning, because each node has its own", () => {
  const disk = { kind: "ocf", name: "disk", agent: "ocf:linbit:drbd" }
  const mount = { kind: "ocf", name: "mount", agent: "ocf:heartbeat:Filesystem" }
  const service = { name: "db", replicas: true, nodes: ["a1", "a2"], proof: "gate" }
  const config = clusterConfig({ service: [{ ...service, resource: [disk, mount, address] }] })
  expect(warningsOf(config)).toEqual([])
})

it("[LC18] a ticket with lower fencing tokens gets a warning, or is refused if a resource compares them", () => {
  const linesAt = (epoch: number, resource: object, changes = true) => {
    const from = clusterConfig({ service: [{ name: "web", nodes: ["a1", "a2"], resource: [resource] }] })
    const to = { ...from, services: from.services.map((each) => ({ ...each, ticket: ticketName("other") })) }
    const status = {
      rights: { mandates: [{ ticket: "other", epoch }] },
      services: [{ name: "web", epoch: "5.0.8.3" }],
    }
    return lowerTokenLines(from, changes ? to : from, status as never)
  }
  const guarded = {
    kind: "command",
    name: "job",
    start: ["/usr/bin/quorumbeat", "guard", "/srv/epoch", "--", "/bin/true"],
    stop: ["/bin/true"],
  }
  expect(linesAt(5, address)).toEqual([{ warning: expect.stringContaining("fencing tokens may be lower") }])
  expect(() => linesAt(5, guarded)).toThrow("delete the file of its guard command")
  expect(linesAt(6, guarded)).toEqual([])
  expect(linesAt(5, guarded, false)).toEqual([])
})

it("[LC18] a service that stores its tokens gets a warning if it may return with another ticket", () => {
  const job = { kind: "command", name: "job", stop: ["/bin/true"] }
  const guard = ["/usr/bin/quorumbeat", "guard", "/srv/epoch", "--", "/bin/true"]
  const fileWith = (tickets: readonly string[], ticket?: string, start = guard) =>
    clusterConfig({
      ...twoSites(),
      ticket: tickets.map((name) => ({ name, sites: ["north", "south"] })),
      service: ticket === undefined ? [] : [{ name: "web", ticket, resource: [{ ...job, start }] }],
    })
  const mandates = Object.entries({ high: 5, low: 2 }).map(([ticket, epoch]) => ({ ticket, epoch }))
  const status = { rights: { mandates }, services: [] } as never
  const both = ["high", "low"]
  expect(lowerTokenLines(fileWith(both), fileWith(both, "low"), status)).toEqual([
    {
      warning: expect.stringContaining("under the ticket high before, delete the file of its guard command"),
    },
  ])
  expect(lowerTokenLines(fileWith(both), fileWith(both, "high"), status)).toEqual([])
  expect(lowerTokenLines(fileWith(both), fileWith(both, "low", ["/bin/true"]), status)).toEqual([])
  expect(lowerTokenLines(fileWith(both, "high"), fileWith(both), status)).toEqual([])
  expect(lowerTokenLines(fileWith(both, "high"), fileWith(["low"]), status)).toEqual([
    { warning: expect.stringContaining("another ticket than high") },
  ])
})

it("[H7] an environment that sets variables of the agent gets a warning", () => {
  const environment = { QUORUMBEAT_EPOCH: "1", QUORUMBEAT_EXTRA: "1", PATH: "/bin" }
  expect(warningsWith("operator", { ...command, start: ["/bin/x"], environment })).toEqual([
    "service db: environment of own: the agent sets QUORUMBEAT_EPOCH itself and ignores the value given here",
  ])
})

it("[S29] a clone that takes a disk gets a warning, unless its file system is made for that", () => {
  const warningsFor = (resource: object) =>
    warningsOf(clusterConfig({ service: [{ name: "files", clone: true, resource: [resource] }] }))
  const mount = { kind: "ocf", name: "disk", agent: "ocf:heartbeat:Filesystem" }
  const warning = [expect.stringContaining("service files: clone = true starts disk on all nodes at once")]
  expect(warningsFor({ ...mount, parameters: { fstype: "ext4" } })).toEqual(warning)
  expect(warningsFor({ kind: "systemd", name: "disk", unit: "srv.mount" })).toEqual(warning)
  expect(warningsFor({ ...mount, parameters: { fstype: "nfs" } })).toEqual([])
  expect(warningsFor({ kind: "systemd", name: "proxy", unit: "haproxy.service" })).toEqual([])
})

it.each([
  [{}, "a1, a2 have no plug"],
  [{ plugs: { a1: "3", a2: "3" } }, 'a1, a2 have the same plug "3"'],
  [{ plugs: { a1: "3" }, parameters: { port: "3" } }, 'a1, a2 have the same plug "3"'],
  [{ parameters: { plug: "3" } }, 'a1, a2 have the same plug "3"'],
  [{ plugs: { a1: "3", a2: "4" } }, undefined],
  [{ nodes: ["a1"] }, undefined],
])("[S15] a fence device gets a warning if it cannot tell its nodes apart: %j", (keys, warning) => {
  const device = { name: "pdu", agent: "fence_apc", nodes: ["a1", "a2"], ...keys }
  expect(warningsOf(clusterConfig({ fence: [device] }))).toEqual(
    warning === undefined ? [] : [expect.stringContaining(`fence device pdu: ${warning}`)],
  )
})

it.each([
  [{}, {}, true],
  [{ secrets_file: "/etc/a1" }, { secrets_file: "/etc/a2" }, true],
  [{ plugs: { a1: "3" } }, { plugs: { a2: "3" } }, true],
  [{ plugs: { a1: "3" } }, { plugs: { a2: "4" } }, false],
  [{}, { parameters: { ip: "10.0.9.2" } }, false],
  [{}, { nodes: ["a1"], level: 2 }, false],
  [{ parameters: {}, secrets_file: "/etc/a1" }, { parameters: {}, secrets_file: "/etc/a2" }, false],
])(
  "[S15] a copied fence device gets a warning if it names the same machine: %j, %j",
  (first, second, warns) => {
    const device = { agent: "fence_apc", parameters: { ip: "10.0.9.1" } }
    const fence = [
      { ...device, name: "one", nodes: ["a1"], ...first },
      { ...device, name: "two", nodes: ["a2"], ...second },
    ]
    expect(warningsOf(clusterConfig({ fence }))).toEqual(
      warns
        ? [
            expect.stringContaining(
              "fence device two: it powers off the same machine for a2 as one does for a1",
            ),
          ]
        : [],
    )
  },
)

it("[S15] a fence device that takes an unknown plug for off gets a warning", () => {
  const device = { name: "vms", agent: "fence_virsh", nodes: ["a1"], parameters: { missing_as_off: "1" } }
  expect(warningsOf(clusterConfig({ fence: [device] }))).toEqual([
    expect.stringContaining("fence device vms: with missing_as_off"),
  ])
})

it("[S15] a fence agent for tests gets a warning", () => {
  const device = { name: "none", agent: "fence_dummy", nodes: ["a1"] }
  expect(warningsOf(clusterConfig({ fence: [device] }))).toEqual([
    expect.stringContaining("powers nothing off"),
  ])
})

function warningsWith(proof: string, resource: object): readonly string[] {
  return warningsOf(clusterConfig({ service: [{ name: "db", proof, resource: [address, resource] }] }))
}

it.each([
  ["anything", {}, {}, ['instance name "a_b_c"']],
  ["anything", {}, { instance: "other" }, []],
  ["iSCSILogicalUnit", { instance: "iscsi-storage-lun1" }, { instance: "iscsi-storage-lun2" }, ["SCSI ID"]],
])(
  "[H7] two resources of %s with %j and %j get a warning if their names collide",
  (type, first, second, words) => {
    const of = (name: string, keys: object) => [
      { kind: "ocf", name, agent: `ocf:heartbeat:${type}`, ...keys },
    ]
    const service = [
      { name: "a_b", resource: of("c", first) },
      { name: "a", resource: of("b_c", second) },
    ]
    const warnings = warningsOf(clusterConfig({ service })).filter((text) => text.includes("`instance`"))
    expect(warnings).toEqual(words.map((each) => expect.stringContaining(each)))
  },
)
