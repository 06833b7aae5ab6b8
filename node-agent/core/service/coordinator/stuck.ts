/** Members on which a service does not stop, or keeps coming back (SPEC S24, S39). */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import type { View } from "../../quorum/state.ts"
import { failedStopsMax } from "../../quorum/state.ts"
import { isInMaintenance } from "../../replicated/apply.ts"
import { memoized } from "../../step/derived.ts"
import { hasOwnerElsewhere, isActive, isStrayActive } from "../dual-active.ts"
import type { ServiceState } from "../state.ts"

/** False if no service is stuck and none has a stray copy, which saves looking at each one. */
export const hasFailedStops = memoized<ServiceState, boolean>({
  parts: ({ view }) => [view?.phases],
  derive: ({ view }) => ({
    value: [...(view?.phases.values() ?? [])].some((phases) =>
      [...phases.values()].some(({ failedStops = 0 }) => failedStops >= failedStopsMax),
    ),
    until: undefined,
  }),
})

/** The member on which the service cannot be stopped. */
export function stuckOn(view: View, { name, nodes }: ServiceConfig): NodeId | undefined {
  return nodes.find((member) => {
    const reported = view.phases.get(member)?.get(name)
    const isStuck =
      reported !== undefined && reported.phase !== "stopped" && (reported.failedStops ?? 0) >= failedStopsMax
    return isStuck && view.members.includes(member)
  })
}

/** A member with a second copy beside the owner's, which does not stop or keeps coming back (SPEC S39). */
export function strayOn(node: ServiceState, view: View, service: ServiceConfig): NodeId | undefined {
  const stray = view.members.find((member) => {
    const reported = view.phases.get(member)?.get(service.name)
    if (reported === undefined || (reported.failedStops ?? 0) < failedStopsMax) return false
    return reported.phase === "stopped" ? isStrayActive(node, service) : isActive(node, reported, service)
  })
  if (stray === undefined || isInMaintenance(node.ordered, service.name)) return undefined
  return isRunning(view, service) || hasOwnerElsewhere(node, service) ? stray : undefined
}

export function isRunning({ members, phases }: View, { name }: ServiceConfig): boolean {
  return members.some((member) => phases.get(member)?.get(name)?.phase === "running")
}
