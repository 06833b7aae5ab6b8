/**
 * The order to a member to let its watchdog fire, because it cannot stop a service (SPEC WD8). The order
 * proves nothing: the others wait as for any lost node. So it can end as soon as the stop succeeds.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { NodeId, ServiceName } from "../../../../protocol/units.ts"
import { failedStopsMax, type View } from "../../quorum/state.ts"
import { beginAct, endAct, updateView } from "../../quorum/view.ts"
import { order } from "../../ring/token.ts"
import type { ServiceState, ServiceStep } from "../state.ts"

/** Only members that understand the order report their watchdogs. */
export function canBeReset(view: View | undefined, member: NodeId, { proof }: ServiceConfig): boolean {
  return proof.kind === "watchdog" && view?.watchdogs?.get(member)?.isArmed === true
}

/** One member at a time, because the others must keep quorum. */
export function orderReset(step: ServiceStep, member: NodeId, service: ServiceName): void {
  if (step.node.view?.reset === undefined && beginAct(step.node, "reset"))
    order(step, { kind: "reset", node: member, service })
}

export function onResetDelivered(node: ServiceState, member: NodeId, service: ServiceName): void {
  endAct(node, "reset")
  updateView(node, () => ({ reset: { node: member, service } }))
}

export function endNeedlessReset({ node }: ServiceStep): void {
  const reset = node.view?.reset
  if (reset === undefined) return
  const failedStops = node.view?.phases.get(reset.node)?.get(reset.service)?.failedStops ?? 0
  if (failedStops < failedStopsMax) updateView(node, () => ({ reset: undefined }))
}

/** The service for which this node has to let its watchdog fire. */
export function resetOrderedFor({ view, self }: ServiceState): ServiceName | undefined {
  return view?.reset?.node === self.id ? view.reset.service : undefined
}
