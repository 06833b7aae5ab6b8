/** The default text of `quorumbeat status` for whole clusters in virtual time: short, and hiding nothing. */

import { expect, test } from "vitest"
import { coloured } from "../../../node-agent/cli/colour.ts"
import { formatDetails } from "../../../node-agent/cli/status/screen.ts"
import { formatSummary } from "../../../node-agent/cli/status/summary.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import { entryOfKind } from "../../../protocol/events/catalogue.ts"
import { wallTime } from "../../../protocol/units.ts"
import { unexplainedIn } from "../../support/pages/status-terms.ts"
import { type Seen, seen } from "../dashboard/scenes.ts"
import { answerWith } from "../world/status.ts"

const summaryOf = ({ answer, config }: Seen, now = 0): string => formatSummary(answer, config, now)
const detailsOf = ({ answer, config }: Seen): string => formatDetails(answer, config, 0)

const pair = seen("pair with nginx")
const { status } = pair.answer
const pairWith = (change: Partial<NodeStatus>): Seen => ({
  ...pair,
  answer: answerWith({ ...status, ...change }),
})

test("a healthy pair takes eleven lines, with its address and resources", () => {
  expect(summaryOf(pair).split("\n")).toEqual([
    `${status.cluster}  node n1`,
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

test("a new label, column or state would be found unexplained", () => {
  const text = summaryOf(pair).replace("OWNER", "ZEBRA").replace("running  n1", "dancing  n1")
  expect(unexplainedIn(`${text}\nodd lease      1`)).toEqual(["ZEBRA", "dancing", "odd lease"])
})

test("a standby site says where the service and its ticket are", () => {
  const text = summaryOf(seen("ready standby site"))
  expect(text).toContain("active at site north")
  expect(text).toMatch(/^web +active +site north +10.0.0.100\/24 +nginx.service$/m)
  expect(text).toMatch(
    /site south {2}alive: n3, n4\n +site north {2}alive: n1, n2\ntickets +main: held by site north/,
  )
})

test("a standby site says that an operator has stopped the service", () => {
  expect(summaryOf(seen("stopped at the other site"))).toContain("stopped by an operator at site north")
})

test("a site that is cut off does not say that the service is stopped everywhere", () => {
  expect(summaryOf(seen("WAN cut between single nodes"))).toMatch(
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
  const peers = status.peers.flatMap((peer) =>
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
  const peers = status.peers.map((peer) => ({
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
  expect(formatSummary(answerWith(status, 9_000), pair.config, 0)).toContain("The rest is out of date.")
  expect(formatSummary(answerWith(status), undefined, 0)).toMatch(/^web +running +n1 +unknown +unknown$/m)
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
  const text = coloured(() => summaryOf(seen("pair without its owner")))
  expect(text).toContain("\x1b[1;31mNOT SURVIVED\x1b[0m")
  expect(text).toContain("\x1b[1;31mdown\x1b[0m: n1")
})
