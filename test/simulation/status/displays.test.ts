/**
 * The verdict on each scene is stated once. Each display only has to show what `judge` returns.
 * The dashboards do so in ../dashboard/.
 */
import { stripVTControlCharacters } from "node:util"
import { describe, expect, test } from "vitest"
import { findingsIn } from "../../../node-agent/cli/check.ts"
import { coloured } from "../../../node-agent/cli/colour.ts"
import { resultOf } from "../../../node-agent/cli/doctor/check.ts"
import { clusterChecks } from "../../../node-agent/cli/doctor/checks/cluster.ts"
import { faultsOf } from "../../../node-agent/cli/rehearse/refusals.ts"
import { formatDetails } from "../../../node-agent/cli/status/screen.ts"
import { formatSummary } from "../../../node-agent/cli/status/summary.ts"
import { verdictMetrics } from "../../../node-agent/control/metrics/verdict-metrics.ts"
import { judge, type Verdict } from "../../../node-agent/status/verdict/verdict.ts"
import { exposition } from "../../../protocol/exposition.ts"
import type { Outcome, VerdictState, Whereabouts } from "../../../protocol/verdict.ts"
import { termsIn, unexplainedIn } from "../../support/pages/status-terms.ts"
import { type SceneName, sceneNames, seen } from "../dashboard/scenes.ts"

function linesOf(verdict: Verdict): readonly string[] {
  const { not_running, faults, threats, next_failure, standby_site } = verdict
  const problems = [...not_running, ...faults, ...threats].flatMap(({ text, fix = "" }) => [text, fix])
  // Threats take the place of the configuration's limits.
  const limits = threats.length > 0 ? [] : verdict.limits
  return [...problems, next_failure.text, ...next_failure.details, ...limits, ...standby_site]
}

const outcomeWords = { survived: /^survived/, "not-survived": /^NOT SURVIVED/, unknown: /^unknown/ }

test.each<[SceneName, VerdictState, Outcome, Whereabouts["runs"], ...string[]]>([
  ["pair", "healthy", "survived", "here"],
  ["pair with a hung agent", "hangs", "unknown", "unknown"],
  ["successor in standby", "degraded", "not-survived", "here"],
  ["successor fails a preferred check", "degraded", "unknown", "here", "check proxy fails on n2: it fails"],
  [
    "successor fails a required check",
    "degraded",
    "not-survived",
    "here",
    "check proxy fails on n2: it fails",
  ],
  [
    "successor unsure of the witness",
    "healthy",
    "unknown",
    "here",
    "if n1 is lost",
    "the path to the witness has not been confirmed",
  ],
  ["no quorum", "no-rights", "unknown", "nowhere"],
  ["forced pair", "degraded", "unknown", "here", "quorum is forced on n1"],
  ["all stopped", "healthy", "unknown", "stopped"],
  ["down in maintenance", "service-down", "unknown", "maintenance"],
  ["ready standby site", "healthy", "unknown", "elsewhere", "ready to take over web"],
  [
    "standby site of one node in standby",
    "healthy",
    "unknown",
    "elsewhere",
    "NOT READY to take over api: n2 is in standby",
  ],
  ["stopped at the other site", "healthy", "unknown", "stopped"],
  ["down at the other site", "service-down", "unknown", "nowhere", "service api is down at site north"],
  ["WAN cut, seen from a node that does not post", "degraded", "unknown", "unknown"],
  ["WAN cut between single nodes", "degraded", "unknown", "unknown"],
  ["north and the witness lost, seen from n3", "service-down", "unknown", "nowhere"],
  ["north and the witness lost, seen from n4", "service-down", "unknown", "nowhere"],
])("%s: %s, next failure %s, services %s", (name, state, outcome, runs, ...says) => {
  const verdict = judge(seen(name).answer)
  expect(verdict).toMatchObject({ state, next_failure: { outcome } })
  expect(verdict.next_failure.text).toMatch(outcomeWords[outcome])
  expect(new Set(verdict.services.map((each) => each.runs))).toEqual(new Set([runs]))
  for (const text of says) expect(linesOf(verdict).join("\n")).toContain(text)
})

const shownStates: Readonly<Record<VerdictState, { readonly status: string; readonly check: string }>> = {
  healthy: { status: "healthy", check: "OK" },
  degraded: { status: "degraded", check: "WARNING" },
  "service-down": { status: "degraded: a service is down", check: "CRITICAL" },
  "no-rights": { status: "no-rights", check: "CRITICAL" },
  hangs: { status: "hangs", check: "CRITICAL" },
}

describe.each(sceneNames)("%s", (name) => {
  const { answer, config } = seen(name)
  const verdict = judge(answer)
  const { state, next_failure, services } = verdict
  const summary = () => formatSummary(answer, config, 0)
  const details = () => formatDetails(answer, config, 0)

  test("status shows the verdict, and every problem with its advice", () => {
    const text = summary()
    expect(text.split("\n")[1]).toBe(shownStates[state].status)
    expect(text).toContain(`next failure   ${next_failure.text}`)
    for (const line of linesOf(verdict)) expect(text).toContain(line)
  })

  test("status shows no internals, and its colours change neither words nor columns", () => {
    expect(summary()).not.toMatch(/incarnation|epoch|\d m?s left/i)
    if (config.sites.length === 1) expect(summary()).not.toMatch(/ticket/i)
    for (const format of [summary, details]) expect(stripVTControlCharacters(coloured(format))).toBe(format())
  })

  test("explain knows every term of the status", () => {
    expect(termsIn(details())).toEqual(expect.arrayContaining(["incarnation", "epoch", "LATENESS"]))
    const unexplained = [...unexplainedIn(summary()), ...unexplainedIn(details())]
    expect(unexplained.filter((term) => !config.tickets.some((ticket) => ticket.name === term))).toEqual([])
  })

  test("check shows the verdict", () => {
    const { result, lines } = findingsIn(answer)
    expect(result).toBe(name === "forced pair" ? "CRITICAL" : shownStates[state].check)
    expect(lines[0]).toContain(
      name === "no services" ? "no services |" : `next failure ${next_failure.outcome.replace("-", " ")} |`,
    )
  })

  test("doctor passes the next failure only if it is survived", async () => {
    // This check reads nothing else of the machine.
    const findings = await clusterChecks
      .find(({ id }) => id === "next-failure")
      ?.find({ agent: answer } as never)
    const results = { survived: "pass", "not-survived": "warn", unknown: "unknown" }
    expect(findings?.map(resultOf)[0]).toBe(results[next_failure.outcome])
  })

  test("rehearse refuses a cluster that is not healthy", () => {
    expect(faultsOf(answer).length === 0).toBe(state === "healthy")
  })

  test("the metrics show the verdict", () => {
    const metrics = exposition(verdictMetrics(verdict)).split("\n")
    expect(
      metrics.filter((line) => /^quorumbeat_((verdict|next_failure).* 1$|service_nowhere)/.test(line)),
    ).toEqual([
      `quorumbeat_verdict{state="${state}"} 1`,
      `quorumbeat_next_failure{outcome="${next_failure.outcome}"} 1`,
      ...services
        .filter(({ runs }) => runs !== "unknown")
        .map(
          (each) => `quorumbeat_service_nowhere{service="${each.name}"} ${Number(each.runs === "nowhere")}`,
        ),
    ])
  })
})
