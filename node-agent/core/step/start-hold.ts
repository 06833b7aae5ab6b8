/**
 * A node that may be a copy is held at startup (SPEC CP1, CP2): it sends nothing, posts nothing and starts
 * nothing. The host determines the reason, and reports when it is gone.
 */
import { forgetUptimeBefore } from "./force-changes.ts"
import type { StepState } from "./state.ts"
import { log, type Step } from "./step.ts"

export interface StartHold {
  readonly kind: "other-machine" | "no-ring-address"
  /** For operators: which identity differs, or which addresses are missing. */
  readonly detail: string
}

/** A running node is never held again, because a pulled cable can remove its address. */
export function onHoldChanged(step: Step, hold: StartHold | undefined): void {
  if (step.node.startHold === undefined) return
  step.node.startHold = hold
  // A held node reads no datagrams, so its waits for other nodes begin only now (SPEC FQ6, LC32).
  forgetUptimeBefore(step, step.now)
  logHold(step)
}

export function logHold(step: Step): void {
  const { startHold: hold } = step.node
  if (hold === undefined) log(step, "info", "start-continues")
  else log(step, "error", "start-held", { reason: hold.kind, detail: hold.detail })
}

export function holdText({ kind, detail }: StartHold, node = "this node"): string {
  return kind === "other-machine"
    ? `the state of ${node} belongs to another machine (${detail}), so the agent stays inactive`
    : `this machine has none of the node's ring addresses (${detail}), so the agent stays inactive`
}

/** `quorumbeat node adopt`. The host answers the operator once the state belongs to this machine. */
export function adoptMachine({ node, effects }: Step<StepState>, request: number): void {
  if (node.startHold?.kind === "other-machine") effects.push({ kind: "adopt-machine", request })
  else {
    const result = {
      kind: "done",
      message: "the state already belongs to this machine",
      isUnchanged: true,
    } as const
    effects.push({ kind: "answer-operator", request, result })
  }
}
