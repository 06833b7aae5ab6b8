/**
 * Tells whether the services of a node need anything but renewals. Most steps can then skip them all, so the
 * cost of a step does not grow with services that are idle.
 */
import { needsOf } from "../../../protocol/configuration/stop-times.ts"
import { memoized } from "../step/derived.ts"
import type { Activation, ServiceState } from "./state.ts"

/** Whether each service is stopped and unassigned, or runs with its right and needs no other service. */
export function areServicesIdle(node: ServiceState): boolean {
  return idleOf(node, node.steppedAt)
}

const idleOf = memoized<ServiceState, boolean>({
  parts: (node) => [node.activations, node.config],
  derive: (node) => {
    for (const activation of node.activations.values())
      if (!isIdle(node, activation)) return { value: false, until: undefined }
    return { value: true, until: undefined }
  },
})

function isIdle({ config }: ServiceState, activation: Activation): boolean {
  const { service, epoch, right } = activation
  if (activation.phase === "stopped") return epoch === undefined && activation.probation === undefined
  if (activation.phase !== "running" || activation.lost) return false
  return right !== undefined && right.drain === undefined && needsOf(config.services, service).length === 0
}
