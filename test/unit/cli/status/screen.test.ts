import { describe, expect, test } from "vitest"
import { firstAddresses } from "../../../../node-agent/cli/status/resources.ts"
import { formatDetails } from "../../../../node-agent/cli/status/screen.ts"
import { formatSummary } from "../../../../node-agent/cli/status/summary.ts"
import type { StatusAnswer } from "../../../../node-agent/status/report/answer.ts"
import { type NodeStatus, statusOf } from "../../../../node-agent/status/report/status.ts"
import { wallTime } from "../../../../protocol/units.ts"
import { configOf } from "../../../support/layouts.ts"
import { at, ids, nodeInView, type TestNode } from "../../core/node-builder.ts"

/** Node n1 runs the service of a cluster of three. */
function answerOf(change: (node: TestNode) => void = () => undefined): StatusAnswer {
  const node = nodeInView(configOf("1x3"), [1, 2, 3])
  const { view, self } = node
  const [record] = node.ordered.services
  const incarnation = view?.incarnations.get(self.id)
  if (view === undefined || record === undefined || incarnation === undefined)
    throw new Error("a whole cluster")
  const assignment = { owner: self.id, incarnation, epoch: "0.0.7.1", revoked: false }
  node.ordered = { ...node.ordered, services: [{ ...record, assignment }] }
  // The agents are past the wait that follows their start.
  node.runningSince = at(-60_000)
  change(node)
  const { services, ...status } = statusOf(node, at(1200))
  const running = services.map((service) => ({ ...service, state: "running" }))
  return answerWith({ ...status, services: running })
}

function answerWith(status: NodeStatus): StatusAnswer {
  const host = { scheduling: "fifo", realtime: [], sockets: [], gate: { kind: "ready", owned: true } }
  // Only what the screen shows.
  return { age_ms: 0, status, host } as unknown as StatusAnswer
}

const summaryOf = (answer: StatusAnswer): string => formatSummary(answer, configOf("1x3"), 0)
const detailsOf = (answer: StatusAnswer): string => formatDetails(answer, configOf("1x3"), 0)
const linesOf = (answer: StatusAnswer): readonly string[] => summaryOf(answer).split("\n")

describe("the first lines", () => {
  test("say that all is well, and what the next failure would do", () => {
    expect(linesOf(answerOf()).slice(1, 6)).toEqual([
      "healthy",
      "",
      "services       1 of 1 running",
      "next failure   survived: without n1, ledger runs on n2 within 513 ms",
      "",
    ])
  })

  test("say which command removes a risk", () => {
    const standby = answerOf((node) => {
      node.ordered = { ...node.ordered, standby: ids(2, 3) }
    })
    expect(linesOf(standby).slice(1, 8)).toEqual([
      "degraded",
      "",
      "services       1 of 1 running",
      "next failure   NOT SURVIVED",
      "               if n1 is lost, ledger stops: n2 is in standby, n3 is in standby",
      "               -> quorumbeat node online n2; quorumbeat node online n3",
      "",
    ])
  })

  test("say in the words of the manual that another site has the ticket", () => {
    const { status } = answerOf()
    const stopped = { state: "stopped", reason: "no mandate", reason_code: "no-ticket" } as const
    const services = status.services.map((each) => ({ ...each, ...stopped }))
    const shown = detailsOf(answerWith({ ...status, services }))
    expect(shown).toContain("this site does not hold the ticket")
    expect(shown).not.toContain("no mandate")
  })

  test("name a service that does not run before anything else", () => {
    const { status } = answerOf()
    const services = status.services.map((service) => ({ ...service, state: "starting" }))
    const lines = linesOf(answerWith({ ...status, services, maintenance: true }))
    expect(lines.slice(1, 6)).toEqual([
      "degraded: a service is down",
      "",
      "services       service ledger is starting on n1",
      "faults         the site is in maintenance",
      "               -> quorumbeat maintenance off",
    ])
  })
})

test("services come before nodes, this node is one of them, and the kernel is shown on request", () => {
  const lines = detailsOf(answerOf()).split("\n")
  const at = (start: string): number => lines.findIndex((line) => line.startsWith(start))
  expect(at("SERVICE")).toBeGreaterThan(0)
  expect(at("NODE")).toBeGreaterThan(at("SERVICE"))
  expect(lines[at("NODE") + 1]).toMatch(/^n1 +north +alive +here/)
  expect(summaryOf(answerOf())).not.toContain("host")
  expect(detailsOf(answerOf())).toContain("\nhost           fifo")
})

test("replicas are shown with their role, lag, timeline and data that diverged", () => {
  const { status } = answerOf()
  const diverged = { path: "/data.diverged/data-1", acknowledged: true }
  const replicas = [
    { node: "n1", role: "primary", in_sync: true, timeline: 3 },
    { node: "n2", role: "following", in_sync: true, behind: 0, timeline: 3 },
    { node: "n3", role: "following", in_sync: false, behind: 2 ** 22, timeline: 3, diverged },
  ] as const
  const lines = linesOf(
    answerWith({ ...status, services: status.services.map((each) => ({ ...each, replicas })) }),
  )
  const first = lines.findIndex((line) => line.includes("TIMELINE"))
  expect(lines.slice(first, first + 4).map((line) => line.trimEnd().split(/ {2,}/))).toEqual([
    ["SERVICE", "NODE", "ROLE", "DATA", "BEHIND", "TIMELINE"],
    ["ledger", "n1", "primary", "in sync", "-", "3"],
    ["ledger", "n2", "following", "in sync", "0", "3"],
    ["ledger", "n3", "following", "may lack writes", "4 MiB", "3", "kept /data.diverged/data-1"],
  ])
})

test("replicas without timelines, such as those of a mirror, get no column for them", () => {
  const { status } = answerOf()
  const replicas = [
    { node: "n1", role: "primary", in_sync: true },
    { node: "n2", role: "following", in_sync: true, behind: 0 },
  ] as const
  const lines = linesOf(
    answerWith({ ...status, services: status.services.map((each) => ({ ...each, replicas })) }),
  )
  const first = lines.findIndex((line) => line.includes("BEHIND"))
  expect(lines.slice(first, first + 3).map((line) => line.trimEnd().split(/ {2,}/))).toEqual([
    ["SERVICE", "NODE", "ROLE", "DATA", "BEHIND"],
    ["ledger", "n1", "primary", "in sync", "-"],
    ["ledger", "n2", "following", "in sync", "0"],
  ])
})

test("a move that lasts is shown, and one that counted once is not", () => {
  const moved = (isPreferredOnce?: true) =>
    answerOf((node) => {
      const [to] = ids(2)
      const services = node.ordered.services.map((record) => ({ ...record, preferred: to, isPreferredOnce }))
      node.ordered = { ...node.ordered, services }
    })
  expect(summaryOf(moved())).toContain("prefers n2")
  expect(summaryOf(moved(true))).not.toContain("prefers")
})

test("the status of an agent of version 0.1.0 is shown without what it does not send", () => {
  const { outlook: _, services, node, ...status } = answerOf().status
  const { health: __, ...plain } = node
  const older = services.map(({ expected, unable, down, preferred, ...service }) => service)
  const answer = answerWith({ ...status, node: plain, services: older } as unknown as NodeStatus)
  expect(summaryOf(answer)).toMatch(/^healthy$.*^ledger +running +n1 /ms)
  const lines = detailsOf(answer).split("\n")
  expect(lines.slice(1, 3)).toEqual(["healthy", ""])
  expect(lines.find((line) => line.startsWith("ledger"))).toMatch(/running +n1 .* - +self lease/)
})

test("events have a date and a zone", () => {
  const event = { id: "1-1-1", kind: "node-up", subject: "n2", severity: "info", detail: "" } as const
  const answer = answerOf()
  const events = [{ ...event, at_ms: wallTime(Date.UTC(2026, 11, 1, 8, 0, 10)) }]
  expect(
    detailsOf(answerWith({ ...answer.status, events }))
      .split("\n")
      .at(-1),
  ).toBe("2026-12-01 08:00:10 UTC  node-up  n2")
})

test("the last reply of the witness is shown on the node that reports to it", () => {
  const { status } = answerOf()
  const shown = (reporter: string) =>
    detailsOf(
      answerWith({ ...status, witness: { ...status.witness, state: "ok", reporter, last_reply_ms: 1300 } }),
    ).split("\n")
  expect(shown("n1")).toContain("witness        ok, reporter n1, last reply 1.3 s ago")
  expect(shown("n2")).toContain("witness        ok, reporter n2")
})

test("the summary shows the first of many addresses, and counts the others", () => {
  const addresses = Array.from({ length: 44 }, (_, index) => `192.0.2.${index + 1}/24`)
  expect(firstAddresses([addresses.join(", ")])).toBe("192.0.2.1/24, 192.0.2.2/24, 192.0.2.3/24 and 41 more")
  expect(firstAddresses(addresses.slice(0, 4))).toBe(addresses.slice(0, 4).join(", "))
})
