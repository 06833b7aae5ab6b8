/**
 * Changes in several steps (SPEC LC23). The document of each step contains the next one, so every node that
 * has a step has the rest of the change, also on its disk. The coordinator proposes it as an operator would.
 */
import { after, type Instant, millis } from "../../../protocol/units.ts"
import { hasQuorum } from "../quorum/rights.ts"
import { beginAct, isDriving } from "../quorum/view.ts"
import { onConfigure } from "./request.ts"
import type { ChangeState, ChangeStep } from "./state.ts"

/** Retry interval. Refusals clear once links are measured, or other sites have the previous step. */
const retryInterval = millis(1_000)

export function proposeNextStep(step: ChangeStep): void {
  const { node, now } = step
  const { nextStep } = node.config
  const { nextStepAt = now, adopting, request } = node.configuration
  if (nextStep === undefined || !isOwnTurn(node) || nextStepAt > now) return
  node.configuration = { ...node.configuration, nextStepAt: after(now, retryInterval) }
  if (!hasQuorum(node, now) || adopting !== undefined || request !== undefined) return
  const { document, destroyed } = nextStep
  onConfigure(step, undefined, { kind: "configure", document, destroyed, stopsServices: true })
  // Only once per view, because a step that fails after stopping services would stop them repeatedly.
  if (node.configuration.request?.stops !== undefined) beginAct(node, "next-step")
}

function isOwnTurn(node: ChangeState): boolean {
  const { config, self, view } = node
  return config.nextStep?.site === self.site && isDriving(node) && view?.underWay.has("next-step") !== true
}

export function nextStepWork(node: ChangeState): Instant | undefined {
  return isOwnTurn(node) ? node.configuration.nextStepAt : undefined
}
