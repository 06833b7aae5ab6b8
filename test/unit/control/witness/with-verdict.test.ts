/** The verdict that a post carries: never an outdated one, and never at the cost of the post. */

import { expect, it } from "vitest"
import { withVerdict } from "../../../../node-agent/control/witness/with-verdict.ts"
import type { StatusAnswer } from "../../../../node-agent/status/report/answer.ts"
import type { Verdict } from "../../../../node-agent/status/verdict/verdict.ts"
import {
  epoch,
  incarnation,
  nodeId,
  ringKey,
  serviceName,
  siteId,
  wallTime,
} from "../../../../protocol/units.ts"
import { encodeSummary, parseSummary, type Summary } from "../../../../protocol/witness/summaries.ts"
import { overviewOf } from "../../../../worker/cluster/dashboard/overview.ts"

const now = wallTime(10_000)
const node = nodeId(1)
const ring = { sequence: 4, representative: node, incarnation: incarnation(1) }
const web = { name: serviceName("web"), state: "running", owner: node, epoch: epoch(1) }
const summary: Summary = {
  ...{ cluster: "shop", node, incarnation: incarnation(1), counter: 1, challenge: "", site: siteId("a") },
  ...{ configuration: { version: 1, checksum: "c" }, events: [], highest: [], claims: [] },
  view: { ring, members: [node] },
  state: { voice: "held", tickets: [], nodes: [], services: [web] },
}
const answer = {
  age_ms: 500,
  status: { ring: { id: ringKey(ring) }, services: [web] },
} as unknown as StatusAnswer
const judging = (faults: readonly string[]): Verdict => ({
  kind: "degraded",
  limits: [],
  ...{ state: "degraded", services: [], not_running: [], threats: [], site_loss: [], standby_site: [] },
  faults: faults.map((text) => ({ text, fix: text, finding: { code: "no-quorum" } })),
  next_failure: { outcome: "survived", text: "survived", details: [] },
})

it("shortens a verdict to what the witness reads", () => {
  const sent = withVerdict(summary, answer, judging(Array(30).fill("x".repeat(900))), now)
  const read = parseSummary(encodeSummary(sent))
  const problems = read.kind === "ok" ? read.value.verdict?.problems : undefined
  expect(problems?.[0]).toEqual({ id: expect.stringMatching(/^no-quorum:/), text: `${"x".repeat(397)}...` })
  expect(problems?.at(-1)).toEqual({ text: "23 more in quorumbeat status" })
})

it("carries the current virtual IPs to the witness's dashboard", () => {
  const virtual_ips = [{ service: "web", addresses: ["10.1.0.50"] }]
  const read = parseSummary(encodeSummary(withVerdict(summary, { ...answer, virtual_ips }, judging([]), now)))
  const reported = read.kind === "ok" ? read.value.verdict : undefined
  const { services } = overviewOf(
    {
      ...{ cluster: "shop", leases: [], nodes: [], incidents: [], events: [] },
      configuration: { dead_man_ms: 90_000, nodes: [] },
      sites: [{ site: "a", state: "heard", ...(reported && { verdict: { ...reported, nodes: ["a1"] } }) }],
      services: [{ name: "web", state: "running", site: "a" }],
    },
    now,
  )
  expect(services[0]?.addresses).toEqual(["10.1.0.50"])
})

const event = { id: "1", kind: "node-down", subject: "a2", severity: "critical", detail: "" } as const

it.each<[string, Partial<Summary>]>([
  ["a member's post", { view: undefined }],
  ["a post of a newer ring", { view: { ring: { ...ring, sequence: 5 }, members: [node] } }],
  ["a post about a stop", { state: { ...summary.state, services: [{ ...web, state: "stopping" }] } }],
  ["a post with an event after the status", { events: [{ ...event, at: wallTime(now - 100) }] }],
  ["a large post", { registration: { text: "", document: "x".repeat(33_000), majorityAlone: true } }],
])("[A2] adds no verdict to %s", (_, change) => {
  expect(withVerdict({ ...summary, ...change }, answer, judging([]), now).verdict).toBeUndefined()
})
