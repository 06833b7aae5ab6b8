/** The phases of a service on its node. `RECORD=1` writes their table into docs/develop/design.md. */

import { describe, expect, test } from "vitest"
import { step } from "../../../../node-agent/core/node.ts"
import type { Phase } from "../../../../node-agent/core/replicated/state.ts"
import {
  enter,
  occasions,
  setActivation,
  transitions,
} from "../../../../node-agent/core/service/transitions.ts"
import type { NodeEvent } from "../../../../node-agent/core/step/events.ts"
import { nodeId, serviceName } from "../../../../protocol/units.ts"
import { configOf } from "../../../support/layouts.ts"
import { code, expectGenerated, tableOf } from "../../../support/pages/generated.ts"
import { at, nodeInView } from "../node-builder.ts"
import { activationIn, awaited } from "./activation-builder.ts"

const ledger = serviceName("ledger")
const phases = ["unknown", "stopped", "starting", "running", "stopping", "failed"] as const satisfies Phase[]

const nextOf = (phase: Phase, occasion: string): Phase | undefined =>
  new Map<string, Phase>(Object.entries(transitions[phase])).get(occasion)

function nodeWith(phase: Phase) {
  const node = nodeInView(configOf("1x3"), [1, 2, 3], { coordinator: nodeId(2) })
  node.control = "present"
  setActivation(node, activationIn(phase))
  return node
}

describe("answers of the control process", () => {
  const answer = { service: ledger, operation: awaited }
  const answers: readonly (readonly [keyof typeof occasions, NodeEvent])[] = [
    ["started", { kind: "service-started", ...answer }],
    ["stopped", { kind: "service-stopped", ...answer }],
    ["stop-failed", { kind: "service-stop-failed", ...answer, reason: "busy" }],
  ]
  const cases = phases.flatMap((phase) => answers.map(([occasion, event]) => ({ phase, occasion, event })))

  test.each(cases)("[H2] $occasion in phase $phase is followed as the table says, or ignored", (each) => {
    const { phase, occasion, event } = each
    const node = nodeWith(phase)
    step(node, event, at(1200))
    expect(node.activations.get(ledger)?.phase).toBe(nextOf(phase, occasion) ?? phase)
  })

  test.each(cases)("[H2] $occasion in phase $phase for another operation is ignored", ({ phase, event }) => {
    const node = nodeWith(phase)
    step(node, { ...event, operation: awaited + 1 } as NodeEvent, at(1200))
    expect(node.activations.get(ledger)?.phase).toBe(phase)
  })
})

test("[H4] a transition that the table does not have is a broken invariant", () => {
  const node = nodeWith("stopped")
  const [stopped, running] = [activationIn("stopped"), activationIn("running")]
  if (running.phase !== "running") throw new Error("the builder gives the phase that it is asked for")
  expect(() => enter(node, stopped, "started", running)).toThrow("does not become running")
  expect(node.activations.get(ledger)?.phase).toBe("stopped")
})

test("docs/develop/design.md has the table of transitions", () => {
  const rows = Object.entries(occasions).map(([occasion, what]) => [
    what,
    ...phases.map((phase) => nextOf(phase, occasion) ?? ""),
  ])
  expectGenerated(
    "docs/develop/design.md",
    "transitions",
    tableOf(["What happens", ...phases.map(code)], rows),
  )
})
