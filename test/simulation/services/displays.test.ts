/** `status`, the node's dashboard, `check` and the metrics show the same verdict for the same status. */

import { expect, test } from "vitest"
import { findingsIn } from "../../../node-agent/cli/check.ts"
import { headline } from "../../../node-agent/cli/status/headline.ts"
import { statusOf } from "../../../node-agent/core/status.ts"
import { updateHealth } from "../../../node-agent/core/step/step.ts"
import type { StatusAnswer } from "../../../node-agent/host/control/api/local-api.ts"
import { verdictMetrics } from "../../../node-agent/host/control/metrics/verdict-metrics.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { overviewOf } from "../../../node-agent/verdict/overview/overview.ts"
import { judge } from "../../../node-agent/verdict/verdict.ts"
import { exposition } from "../../../protocol/exposition.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import type { Outcome, VerdictState } from "../../../protocol/verdict.ts"
import { toHtml } from "../../../worker/dashboard/html.ts"
import { overview } from "../../../worker/dashboard/pages/overview.ts"
import { calmConfigOf, calmVotes } from "../../support/calm.ts"
import { type Plain, service } from "../../support/config-builder.ts"
import { type LayoutName, selfLease } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

interface Case {
  readonly title: string
  readonly layout: LayoutName
  /** Tables that replace those of the layout. */
  readonly tables?: Plain
  /** Done to a whole cluster in which node 1 runs the service. */
  readonly done?: (world: World) => void
  /** Time in ms until the status is read. The default lets the cluster settle. */
  readonly wait?: number
  /** The node that is asked, and the age of its status. */
  readonly at: number
  readonly age?: number
  readonly state: VerdictState
  readonly outcome: Outcome
  /** The value of `quorumbeat_service_nowhere`, if it has one. */
  readonly nowhere: 0 | 1 | undefined
  /** Text that both the status and the dashboard have. */
  readonly says?: readonly string[]
  /** Its words on the dashboard, if they differ. */
  readonly shows?: readonly string[]
}

/** As the control processes find out. */
const checkUplinks = (world: World): void => {
  for (const id of world.hosts.keys()) world.event(id, { kind: "uplink-checked", problem: undefined })
}
const standby = (id: number) => (world: World) =>
  world.command(id, { kind: "node-standby", node: nodeId(id) })

const cases: readonly Case[] = [
  ...(["prefer", "require"] as const).map(
    (key): Case => ({
      ...{ title: `the successor fails a check in ${key}`, layout: "1x2", at: 1 },
      tables: {
        check: [{ name: "proxy", run: ["/usr/bin/check"] }],
        service: [service("ledger", { ...selfLease, [key]: ["proxy"] })],
      },
      done: (world) => {
        checkUplinks(world)
        world.services.checks.troubles.set("2:proxy", "fails")
      },
      ...{ state: "degraded", outcome: key === "prefer" ? "unknown" : "not-survived", nowhere: 0 },
      says: ["check proxy fails on n2: it fails"],
      shows: ["check proxy fails on n2: it fails", "check proxy passes on 1 of 2"],
    }),
  ),
  {
    ...{ title: "a whole pair", layout: "1x2", done: checkUplinks, at: 1 },
    ...{ state: "healthy", outcome: "survived", nowhere: 0 },
  },
  {
    ...{ title: "the successor does not know whether it reaches the witness", layout: "1x2", at: 2, wait: 0 },
    done: (world) => updateHealth(world.core(2), { uplink: "unknown" }),
    ...{ state: "healthy", outcome: "unknown", nowhere: 0 },
    says: ["if n1 is lost", "the path to the witness has not been confirmed"],
  },
  {
    ...{ title: "the successor is in standby", layout: "1x2", done: standby(2), at: 1 },
    ...{ state: "degraded", outcome: "not-survived", nowhere: 0 },
  },
  {
    ...{ title: "no quorum", layout: "1x3", done: (world) => world.powerOff(2, 3), at: 1 },
    ...{ state: "no-rights", outcome: "unknown", nowhere: 1 },
  },
  {
    ...{ title: "the agent hangs", layout: "1x3", at: 1, age: 9_000 },
    ...{ state: "hangs", outcome: "unknown", nowhere: undefined },
  },
  {
    ...{ title: "stopped by an operator", layout: "1x3", at: 1 },
    done: (world) =>
      world.config.services.map(({ name }) => world.command(1, { kind: "service-stop", service: name })),
    ...{ state: "healthy", outcome: "unknown", nowhere: 0 },
  },
  {
    ...{ title: "a standby site", layout: "2x2", done: checkUplinks, at: 4 },
    ...{ state: "healthy", outcome: "unknown", nowhere: 0 },
    says: ["ready to take over ledger", "active at site north"],
    shows: ["Everything runs at north. This site is ready to take over."],
  },
  {
    ...{ title: "a standby site, when an operator has stopped the service", layout: "2x2", at: 4 },
    done: (world) => world.command(1, { kind: "service-stop", service: serviceName("ledger") }),
    ...{ state: "healthy", outcome: "unknown", nowhere: 0 },
    says: ["stopped by an operator at site north"],
  },
  {
    ...{ title: "a standby site, when no node of the holder can run the service", layout: "2x2", at: 4 },
    done: (world) => [1, 2].map((id) => standby(id)(world)),
    ...{ state: "service-down", outcome: "unknown", nowhere: 1 },
    says: ["service ledger is down at site north"],
  },
  {
    ...{ title: "down in maintenance", layout: "1x3", at: 2 },
    done: (world) => {
      world.command(1, { kind: "maintenance-on", service: undefined })
      world.run(1_000)
      world.powerOff(1)
    },
    ...{ state: "service-down", outcome: "unknown", nowhere: 0 },
  },
  {
    ...{ title: "a standby site without an eligible node", layout: "2x1", done: standby(2), at: 2 },
    ...{ state: "healthy", outcome: "unknown", nowhere: 0 },
    says: ["NOT READY to take over ledger: n2 is in standby"],
  },
  {
    ...{ title: "a node of a cut-off standby site that does not post to the witness", layout: "2x2", at: 4 },
    done: (world) => world.cut("north", "south"),
    ...{ wait: 18_000, state: "degraded", outcome: "unknown", nowhere: undefined },
  },
  {
    ...{ title: "a standby site that is cut off from a running site", layout: "2x1", at: 2 },
    done: (world) => world.cut("north", "south"),
    ...{ state: "degraded", outcome: "unknown", nowhere: undefined },
  },
  ...[3, 4].map(
    (at): Case => ({
      ...{ title: `n${at} of a standby site, without the other site and the witness`, layout: "2x2", at },
      done: (world) => {
        world.witness.up = false
        world.powerOff(1, 2)
      },
      ...{ state: "service-down", outcome: "unknown", nowhere: 1 },
    }),
  ),
]

/** The first word of `status`, and the result of `check`. */
const shownStates: Readonly<Record<VerdictState, readonly [string, string]>> = {
  healthy: ["healthy", "OK"],
  degraded: ["degraded", "WARNING"],
  "service-down": ["degraded: a service is down", "CRITICAL"],
  "no-rights": ["no-rights", "CRITICAL"],
  hangs: ["hangs", "CRITICAL"],
}
const shownOutcomes = { survived: "survived", "not-survived": "NOT SURVIVED", unknown: "unknown" }

test.each(cases)("$title: $state, next failure $outcome", (each) => {
  const { state, outcome, says = [] } = each
  const world = new World(calmConfigOf(each.layout, { timings: calmVotes, ...each.tables }), { seed: 3 })
  world.start()
  expect(world.runUntil(() => world.active("ledger").includes(nodeId(1)), 20_000)).toBe(true)
  world.run(10_000)
  each.done?.(world)
  world.run(each.wait ?? 30_000)
  const status = statusOf(world.core(each.at), localTime(world.host(each.at), world.now))
  const answer = {
    age_ms: each.age ?? 0,
    status,
    host: { gate: { kind: "none" } },
  } as unknown as StatusAnswer
  const [word, result] = shownStates[state]

  const lines = headline(answer)
  expect(lines[1]).toBe(word)
  expect(lines.join("\n")).toContain(`next failure   ${shownOutcomes[outcome]}`)

  const page = toHtml(overview(overviewOf(answer, world.config, 0), { now: 0, canOperate: false }))
  expect(page).toContain(`data-verdict="${state}"`)
  expect(page).toContain(`data-next-failure="${outcome}"`)
  for (const text of says) expect(lines.join("\n")).toContain(text)
  for (const text of each.shows ?? says) expect(page.toLowerCase()).toContain(text.toLowerCase())

  const findings = findingsIn(answer)
  expect(findings.result).toBe(result)
  expect(findings.lines[0]).toContain(`next failure ${outcome.replace("-", " ")} |`)

  const metrics = exposition(verdictMetrics(judge(answer))).split("\n")
  expect(metrics.filter((line) => /^quorumbeat_(verdict|next_failure).* 1$/.test(line))).toEqual([
    `quorumbeat_verdict{state="${state}"} 1`,
    `quorumbeat_next_failure{outcome="${outcome}"} 1`,
  ])
  expect(metrics.filter((line) => line.startsWith("quorumbeat_service_nowhere"))).toEqual(
    each.nowhere === undefined ? [] : [`quorumbeat_service_nowhere{service="ledger"} ${each.nowhere}`],
  )
})
