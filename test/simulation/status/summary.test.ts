/** The default text of `quorumbeat status` for whole clusters in virtual time: short, and hiding nothing. */

import { stripVTControlCharacters } from "node:util"
import { expect, test } from "vitest"
import { coloured } from "../../../node-agent/cli/colour.ts"
import { formatDetails } from "../../../node-agent/cli/status/screen.ts"
import { formatSummary } from "../../../node-agent/cli/status/summary.ts"
import { type NodeStatus, statusOf } from "../../../node-agent/core/status.ts"
import type { StatusAnswer } from "../../../node-agent/host/control/api/local-api.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { judge } from "../../../node-agent/verdict/verdict.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { entryOfKind } from "../../../protocol/events/catalogue.ts"
import { nodeId, wallTime } from "../../../protocol/units.ts"
import { calmConfigOf, calmVotes } from "../../support/calm.ts"
import { service } from "../../support/config-builder.ts"
import { ipService, type LayoutName } from "../../support/layouts.ts"
import { termsIn, unexplainedIn } from "../../support/pages/status-terms.ts"
import { replicated } from "../replicas/chaos.ts"
import { World } from "../world/world.ts"

const nginx = { kind: "systemd", name: "unit", unit: "nginx.service" }
const web = service("web", { proof: "gate", resource: [...ipService.resource, nginx] })
const webAt = (layout: LayoutName): ClusterConfig =>
  calmConfigOf(layout, { timings: calmVotes, service: [web] })

interface Seen {
  readonly status: NodeStatus
  readonly config: ClusterConfig
}

function seen(config: ClusterConfig, at: number, done?: (world: World) => void): Seen {
  const world = new World(config, { seed: 3 })
  world.start()
  world.run(70_000)
  for (const id of world.hosts.keys()) world.event(id, { kind: "uplink-checked", problem: undefined })
  done?.(world)
  world.run(30_000)
  return { status: statusOf(world.core(at), localTime(world.host(at), world.now)), config }
}

/** The host is a mock. test/e2e/installation/docs.test.ts checks the terms of a real one. */
function answerOf(status: NodeStatus, age_ms = 0): StatusAnswer {
  const host = { scheduling: "fifo", realtime: [], sockets: [], gate: { kind: "ready", owned: true } }
  return { age_ms, status, host } as unknown as StatusAnswer
}

const summaryOf = ({ status, config }: Seen, now = 0): string => formatSummary(answerOf(status), config, now)
const detailsOf = ({ status, config }: Seen): string => formatDetails(answerOf(status), config, 0)

const pair = seen(webAt("1x2"), 1)
const database = replicated(calmConfigOf("1x2", { timings: calmVotes }))
const clusters: Readonly<Record<string, Seen>> = {
  pair,
  "pair without its owner": seen(webAt("1x2"), 2, (world) => world.powerOff(1)),
  "pair with a standby": seen(webAt("1x2"), 1, (world) =>
    world.command(1, { kind: "node-standby", node: nodeId(2) }),
  ),
  "no quorum": seen(webAt("1x3"), 1, (world) => world.powerOff(2, 3)),
  database: seen(database, 1),
  "database without its replica": seen(database, 1, (world) => world.powerOff(2)),
  "active site": seen(webAt("2x2"), 1),
  "standby site": seen(webAt("2x2"), 4),
  "cut-off site": seen(webAt("2x1"), 2, (world) => world.cut("north", "south")),
}

const pairWith = (change: Partial<NodeStatus>): Seen => ({ ...pair, status: { ...pair.status, ...change } })

test("a healthy pair takes eleven lines, with its address and resources", () => {
  expect(summaryOf(pair).split("\n")).toEqual([
    `${pair.status.cluster}  node n1`,
    "healthy",
    "",
    "services       1 of 1 running",
    expect.stringMatching(/^next failure {3}survived: without n1, web runs on n2 within /),
    "",
    "SERVICE  STATE    OWNER  ADDRESS        RESOURCES",
    "web      running  n1     10.0.0.100/24  nginx.service",
    "",
    "nodes          alive: n1, n2",
    "witness        ok",
  ])
})

test.each(Object.entries(clusters))(
  "%s: every problem is shown with its advice, and no internals",
  (_, each) => {
    const text = summaryOf(each)
    const { not_running, faults, threats, limits, next_failure } = judge(answerOf(each.status))
    for (const { text: problem, fix = "" } of [...not_running, ...faults, ...threats]) {
      expect(text).toContain(problem)
      expect(text).toContain(fix)
    }
    for (const line of [next_failure.text, ...next_failure.details, ...limits]) expect(text).toContain(line)
    expect(text).not.toMatch(/incarnation|epoch|\d m?s left/i)
    if (each.status.sites.length === 1) expect(text).not.toMatch(/ticket/i)
  },
)

test.each(Object.entries(clusters))("%s: explain knows every term", (_, each) => {
  expect(termsIn(detailsOf(each))).toEqual(expect.arrayContaining(["incarnation", "epoch", "LATENESS"]))
  expect([...unexplainedIn(summaryOf(each)), ...unexplainedIn(detailsOf(each))]).toEqual([])
})

test("a new label, column or state would be found unexplained", () => {
  const text = summaryOf(pair).replace("OWNER", "ZEBRA").replace("running  n1", "dancing  n1")
  expect(unexplainedIn(`${text}\nodd lease      1`)).toEqual(["ZEBRA", "dancing", "odd lease"])
})

test("a standby site says where the service and its ticket are", () => {
  const text = summaryOf(clusters["standby site"] ?? pair)
  expect(text).toMatch(/^web +active +site north +10.0.0.100\/24 +nginx.service$/m)
  expect(text).toMatch(
    /site south {2}alive: n3, n4\n +site north {2}alive: n1, n2\ntickets +main: held by site north/,
  )
})

test("a site that is cut off does not say that the service is stopped everywhere", () => {
  expect(summaryOf(clusters["cut-off site"] ?? pair)).toMatch(
    /^web .*unknown whether it runs at another site/m,
  )
})

test("a clone has one row for the nodes that run it, and one for each reason why others do not", () => {
  const running = { state: "running", reason: "", expected: true } as const
  const instances = [
    ...["n1", "n2"].map((node) => ({ node, ...running })),
    { node: "n3", state: "stopped", reason: "exit status 1", expected: true } as const,
  ]
  const text = summaryOf(pairWith({ clones: [{ name: "proxy", instances }] }))
  expect(text).toMatch(/^proxy +running +n1, n2 .*clone\nproxy +stopped +n3 .*clone; exit status 1$/m)
})

test("thirty nodes are counted, and those with the same fault share a line", () => {
  const peers = pair.status.peers.flatMap((peer) =>
    Array.from({ length: 29 }, (_, index) => ({
      ...peer,
      name: `n${index + 2}`,
      state: index < 25 ? peer.state : ("down" as const),
    })),
  )
  const text = summaryOf(pairWith({ peers }))
  expect(text).toMatch(/node \{n27, n28, n29, n30\} is down\n +-> Start NODE and its agent/)
  expect(text).toContain("alive: 26 nodes; down: n27, n28, n29, n30")
  expect(text.split("\n")).toHaveLength(13)
})

test("doubts that do not degrade the status are shown", () => {
  const peers = pair.status.peers.map((peer) => ({
    ...peer,
    ...{ uplink: "unknown", clock_source: "unsynchronised" },
    links: peer.links.map((link) => ({ ...link, state: "suspect" as const, reason: "loss 3 %" })),
  }))
  const text = summaryOf(pairWith({ peers }))
  expect(text).toContain("clock unsynchronised: n2")
  expect(text).toMatch(/link 1 to n2 is suspect: loss 3 %\n +-> .*quorumbeat ping n2/)
  expect(text).toContain("ok, not yet confirmed by n2")
})

test("a stale status and a missing configuration are not passed off as knowledge", () => {
  expect(formatSummary(answerOf(pair.status, 9_000), pair.config, 0)).toContain("The rest is out of date.")
  expect(formatSummary(answerOf(pair.status), undefined, 0)).toMatch(/^web +running +n1 +unknown +unknown$/m)
})

function withEvents(...kinds: readonly string[]): Seen {
  const events = kinds.map((kind, index) => {
    const { severity } = entryOfKind(kind, "warning")
    return { id: `1-1-${index}`, kind, subject: "n1", severity, detail: "", at_ms: wallTime(0) }
  })
  return pairWith({ events: events as NodeStatus["events"] })
}

test("a problem that only an event tells of is shown with its advice until it ends", () => {
  const hour = 3_600_000
  expect(summaryOf(withEvents("node-late"))).toMatch(/^warnings .* node n1 is overloaded.*\n +-> /m)
  expect(summaryOf(withEvents("node-late"), hour)).not.toContain("warnings")
  expect(summaryOf(withEvents("clock-out-of-bounds"), hour)).toContain("has a clock out of bounds")
  expect(summaryOf(withEvents("clock-out-of-bounds", "clock-in-bounds"))).not.toContain("warnings")
})

test("the end of a condition is listed only if the condition was", () => {
  const afterStart = ["lease-file-written", "state-file-written", "clock-adjusted-in-bounds"]
  expect(detailsOf(withEvents("node-up", ...afterStart))).toMatch(/node-up {2}n1$/)
  expect(detailsOf(withEvents("state-file-failed", "state-file-written"))).toContain("state-file-written")
})

test("good news is green and bad news is red", () => {
  expect(coloured(() => summaryOf(pair))).toContain("\x1b[32mhealthy\x1b[0m")
  const text = coloured(() => summaryOf(clusters["pair without its owner"] ?? pair))
  expect(text).toContain("\x1b[1;31mNOT SURVIVED\x1b[0m")
  expect(text).toContain("\x1b[1;31mdown\x1b[0m: n1")
})

test("colours change neither the words nor the columns", () => {
  for (const cluster of Object.values(clusters))
    for (const format of [summaryOf, detailsOf])
      expect(stripVTControlCharacters(coloured(() => format(cluster)))).toBe(format(cluster))
})
