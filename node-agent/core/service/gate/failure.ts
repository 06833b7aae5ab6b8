/** The gate of this node fails, fails in another way, or works again (SPEC S14). */
import type { NodeEvent } from "../../step/events.ts"
import { report } from "../../step/notices.ts"
import { gateObstacle } from "../ability.ts"
import { onServiceFailed } from "../outcomes.ts"
import type { ServiceStep } from "../state.ts"

/** Stops the services that the gate no longer fences, and those that it blocks. */
export function onGateChanged(
  step: ServiceStep,
  { missing, blocks = false }: NodeEvent & { readonly kind: "gate-changed" },
): void {
  const { node } = step
  const was = node.gate
  node.gate = missing === undefined ? "ready" : "missing"
  node.gateFault = missing === undefined ? undefined : { reason: missing, blocks }
  if ((was === "missing") !== (node.gate === "missing"))
    report(step, missing === undefined ? "gate-restored" : "gate-missing", node.self.name, missing ?? "")
  for (const service of node.config.services) {
    const obstacle = gateObstacle(node, service)
    if (obstacle !== undefined)
      onServiceFailed(step, service.name, { reason: `gate lost: ${missing}`, obstacle })
  }
}
