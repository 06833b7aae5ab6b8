/** SPEC S21: what fences the old owner of a service, as `status` shows it. */
import { describe, expect, test } from "vitest"
import { step } from "../../../../node-agent/core/node.ts"
import type { Cause } from "../../../../node-agent/core/replicated/cause.ts"
import type { Safety } from "../../../../node-agent/core/service/grade.ts"
import type { StatusAnswer } from "../../../../node-agent/status/report/answer.ts"
import { statusOf } from "../../../../node-agent/status/report/status.ts"
import { judge, reasonsOf } from "../../../../node-agent/status/verdict/verdict.ts"
import { millis, nodeId, serviceName } from "../../../../protocol/units.ts"
import { node, type Plain, service } from "../../../support/config-builder.ts"
import { configOf, ipService, type LayoutName } from "../../../support/layouts.ts"
import { at, freshState, nodeInView, startedNode, type TestNode } from "../node-builder.ts"

const ledger = serviceName("ledger")
const members = [1, 2, 3]

function graded(more: Plain, change: (node: TestNode) => void = () => undefined, layout: LayoutName = "1x3") {
  const state = nodeInView(configOf(layout, more), layout === "1x3" ? members : [1, 2])
  change(state)
  const status = statusOf(state, at(1200))
  const safety = status.services.find(({ name }) => name === ledger)?.safety as Safety
  // A verdict reads only this part of what the host adds.
  const answer = { age_ms: 0, status, host: { gate: { kind: "none" } } } as unknown as StatusAnswer
  return { ...safety, verdict: judge(answer) }
}

const device = (name: string, nodes: readonly string[], more: Plain = {}): Plain => {
  return { name, agent: "fence_ipmilan", nodes, timeout_ms: 20_000, ...more }
}

/** Members that report why they cannot run the service. */
const saying =
  (cause: Cause, ...numbers: readonly number[]) =>
  (state: TestNode) => {
    if (state.view === undefined) throw new Error("the node is in a view")
    const reported = { phase: "stopped", epoch: undefined, reason: "", cause } as const
    const phases = new Map(state.view.phases)
    for (const number of numbers) phases.set(nodeId(number), new Map([[ledger, reported]]))
    state.view = { ...state.view, phases }
  }

const problemsOf = (verdict: ReturnType<typeof judge>): readonly string[] =>
  reasonsOf(verdict).filter((reason) => reason.startsWith("service ledger:"))

describe("[S21] the grade", () => {
  const gated = { service: [service("ledger", ipService)] }
  const watched = {
    service: [service("ledger", { proof: "watchdog" })],
    node: members.map((id) => node(id, "north", { watchdog: { timeout_s: 5 } })),
  }
  const guarded = { service: [service("ledger", { proof: "operator" })] }

  test("self-lease: time fences the owner, and the longest takeover is that of the proof sheet", () => {
    expect(graded({})).toMatchObject({ grade: "self-lease", takeover_ms: 513, site_takeover_ms: undefined })
    expect(problemsOf(graded({}).verdict)).toEqual([])
  })

  test("two sites: another node and another site take different times", () => {
    // The node has not seen the witness's vote, so the wait for it is included.
    expect(graded({}, undefined, "2x2")).toMatchObject({ takeover_ms: 1143, site_takeover_ms: 14_663 })
  })

  test("gate: the takeover needs no margin", () => {
    expect(graded(gated)).toMatchObject({ grade: "gate", takeover_ms: 490, problems: [] })
  })

  test("[G6] status names nodes without a gate", () => {
    const some = graded(gated, saying("no-gate", 2))
    expect(problemsOf(some.verdict)).toEqual([
      'service ledger: no gate on n2: it cannot run there with proof "gate"',
    ])
    expect(graded(gated, saying("no-gate", 1, 2, 3)).problems).toEqual([
      'no gate on n1, n2, n3: it cannot run at all with proof "gate"',
    ])
  })

  test("a node that starts without a gate reports it", () => {
    const config = configOf("1x3", gated)
    const state = startedNode(config, 1, freshState(config, 1), "missing")
    expect(state.recent.map(({ kind, severity }) => `${severity} ${kind}`)).toEqual(["critical gate-missing"])
    step(state, { kind: "gate-changed", missing: undefined }, at(1210))
    expect(state.recent.at(-1)?.kind).toBe("gate-restored")
  })

  test.each([
    [false, "watchdog-hardware"],
    [true, "watchdog-software"],
  ])("watchdog: softdog %s is told apart as %s", (software, grade) => {
    const armed = (state: TestNode) => {
      state.watchdog = {
        kind: "armed",
        timeout: millis(5000),
        nextFeed: at(2000),
        hungry: false,
        software,
        failedAt: undefined,
      }
    }
    expect(graded(watched, armed)).toMatchObject({ grade, problems: [], takeover_ms: 23_897 })
  })

  test("[WD1] status names nodes without an armed watchdog", () => {
    expect(graded(watched, saying("no-watchdog", 3)).problems).toEqual([
      'no armed watchdog on n3: it cannot run there with proof "watchdog"',
    ])
  })

  test("operator only: never healthy, and status says what to do", () => {
    const { verdict, ...safety } = graded(guarded)
    expect(safety).toMatchObject({ grade: "operator-only", takeover_ms: undefined })
    expect(problemsOf(verdict)).toEqual([
      "service ledger: nothing proves that its nodes stopped: give it a fence device, or another proof (gate, watchdog, self-lease)",
    ])
  })

  test("fence device: the takeover takes its delay and two runs of its agent longer", () => {
    const fence = [device("ipmi", ["n1", "n2", "n3"], { delay_ms: 1000 })]
    const { verdict, ...safety } = graded({ ...guarded, fence })
    expect(safety).toMatchObject({ grade: "fence-device", takeover_ms: 460 + 41_000 + 30 + 30, problems: [] })
    expect(problemsOf(verdict)).toEqual([])
  })

  test("a node without a device: operator only, and status names the node", () => {
    const { grade, problems } = graded({ ...guarded, fence: [device("ipmi", ["n1", "n2"])] })
    expect([grade, problems[0]]).toEqual([
      "operator-only",
      "nothing proves that n3 stopped: give it a fence device, or another proof (gate, watchdog, self-lease)",
    ])
  })

  test("a device that does not answer: operator only, unless another level is left", () => {
    const silent = (state: TestNode) => {
      state.deadDevices = new Map([["ipmi", "exit status 1"]])
    }
    const ipmi = device("ipmi", ["n1", "n2", "n3"])
    const alone = graded({ ...guarded, fence: [ipmi] }, silent)
    expect(alone).toMatchObject({ grade: "operator-only", takeover_ms: undefined })
    expect(problemsOf(alone.verdict)).toEqual([
      "service ledger: fence device ipmi is not used, because its check failed: exit status 1",
    ])
    const more = device("pdu", ["n1", "n2", "n3"], { level: 2 })
    expect(graded({ ...guarded, fence: [ipmi, more] }, silent)).toMatchObject({
      grade: "fence-device",
      problems: ["fence device ipmi is not used, because its check failed: exit status 1"],
    })
  })

  test("one node: no takeover, so no fencing is needed", () => {
    const alone = graded({ service: [service("ledger", { nodes: ["n1"], proof: "operator" })] })
    expect(alone).toMatchObject({ grade: "one-node", takeover_ms: undefined, problems: [] })
  })
})
