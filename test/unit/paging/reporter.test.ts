import { expect, it } from "vitest"
import { ProblemReporter } from "../../../node-agent/control/status/problems.ts"
import { redactedStatus } from "../../../node-agent/control/witness/redaction.ts"
import { noProblems, watchProblems } from "../../../node-agent/paging/lasting.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { nodeId, wallTime } from "../../../protocol/units.ts"
import { configOf } from "../../support/layouts.ts"
import { summaryOf } from "../control/fixtures.ts"
import { at, nodeInView } from "../core/node-builder.ts"

it("[A23] a post that reports a lost node does not say where the services ran before", () => {
  const node = nodeInView(configOf("2x2"), [1, 2])
  const host = { gate: { kind: "none" }, sockets: [], realtime: [], clock: { rights: "raw" } }
  const answer = { status: statusOf(node, at(1200)), age_ms: 0, host } as unknown as StatusAnswer
  const reporter = new ProblemReporter()
  reporter.tick(() => answer, node.config, 0, wallTime(0))
  const impactWith = (...members: readonly number[]) => {
    const view = node.view && { ring: node.view.ring, members: members.map((id) => nodeId(id)) }
    return reporter.attachTo({ ...summaryOf(1), view }).problems?.impact
  }
  expect(impactWith(1, 2)).toMatch(/\w/)
  expect(impactWith(1)).toBe("")
})

it("[A2] a verdict that no post can carry causes one more post, and not a series", () => {
  const node = nodeInView(configOf("2x2"), [1, 2])
  const host = { gate: { kind: "none" }, sockets: [], realtime: [], clock: { rights: "raw" } }
  const answer = { status: statusOf(node, at(1200)), age_ms: 0, host } as unknown as StatusAnswer
  const reporter = new ProblemReporter()
  const view = node.view && { ring: node.view.ring, members: node.view.members }
  const requests = [0, 2_000, 4_000, 6_000].map((now) => {
    reporter.see(answer.status, now)
    const isRequested = reporter.tick(() => answer, node.config, now, wallTime(now))
    reporter.attachTo({ ...summaryOf(1), challenge: "known", view })
    return isRequested
  })
  expect(requests).toEqual([false, true, false, false])
})

it("[W27] the witness learns that a unit is missing, but not its name", () => {
  const unable = [{ node: "n2", cause: "no-program", detail: "systemd cannot start payroll.service: masked" }]
  const answer = { status: { services: [{ unable }] } } as unknown as StatusAnswer
  expect(redactedStatus(answer, configOf("2x2")).status.services[0]?.unable?.[0]?.detail).toBe(
    "a program or unit is missing or cannot be run; details on the node",
  )
})

it.each([
  ["unknown", 1],
  ["ok", 0],
] as const)("[A23] an uplink that was lost and is now %s leaves %i problems", (uplink, count) => {
  const seen = statusOf(nodeInView(configOf("2x2"), [1, 2]), at(1200))
  const status = { ...seen, witness: { ...seen.witness, state: "unreachable" as const, uplink } }
  const kind = "witness-unreachable"
  const lost = { code: kind, kind, subject: "n1", text: "", isOwn: true } as const
  const before = watchProblems(noProblems, [lost], status, { now: 0, startedAt: 0, unable: [] })
  expect(watchProblems(before, [], status, { now: 1, startedAt: 0, unable: [] }).problems).toHaveLength(count)
})
