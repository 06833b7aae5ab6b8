/** Services that a new configuration adds, removes or changes (SPEC LC8). */
import { isSameService } from "../../../protocol/configuration/change/change.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { NodeId, ServiceName } from "../../../protocol/units.ts"
import { reportsOldStops } from "../../../protocol/version.ts"
import { beginAct, endAct, updateView } from "../quorum/view.ts"
import { order, ringVersion } from "../ring/token.ts"
import { report } from "../step/notices.ts"
import { nameOf } from "../step/step.ts"
import { update } from "./replicas/state.ts"
import { unknownActivation } from "./start.ts"
import type { ServiceState, ServiceStep } from "./state.ts"

/**
 * The state of a new or changed service is unknown until the control process has probed it. That process also
 * stops the remains of a removed or changed service, because it has the old configuration.
 */
export function followServices(step: ServiceStep, before: ClusterConfig): void {
  const { node, effects } = step
  const stays = (name: ServiceName): boolean =>
    before.services.some((each) => each.name === name) && isSameService(before, node.config, name, node.kinds)
  for (const { service, epoch, right } of node.activations.values())
    if (!stays(service) && epoch !== undefined && right !== undefined)
      effects.push({ kind: "write-lease", service, epoch, deadline: undefined })
  // A change from another site can replace a running primary. It has to report as a replica again.
  for (const service of node.replicas.keys()) if (!stays(service)) update(node, service, { waits: undefined })
  node.addedServices = node.config.services
    .map(({ name }) => name)
    .filter((name) => node.addedServices?.includes(name) || !node.activations.has(name))
  node.activations = new Map(
    node.config.services.map(({ name }) => {
      const known = stays(name) ? node.activations.get(name) : undefined
      return [name, known ?? unknownActivation(name)]
    }),
  )
}

/** The control process retries such a stop automatically (SPEC H21), so it only has to be reported. */
export function onOldServiceReport(
  step: ServiceStep,
  service: ServiceName,
  failure: string | undefined,
): void {
  if (failure !== undefined) step.node.hasLeftovers = true
  const where = `as it was before the change, on ${step.node.self.name}`
  if (failure === undefined) report(step, "service-cleared", service, `stopped ${where}`)
  else report(step, "service-stop-failed", service, `${where}: ${failure}`)
}

/** Each member reports once per view, because a new view starts without the reports. */
export function reportLeftovers(step: ServiceStep): void {
  const { node } = step
  const { view, hasLeftovers: exist = false } = node
  if (view === undefined || exist === (view.leftovers?.includes(node.self.id) ?? false)) return
  if (node.membership.kind !== "operational" || ringVersion(node) < reportsOldStops) return
  if (beginAct(node, "leftovers")) order(step, { kind: "leftovers", exist })
}

export function onLeftoversDelivered(node: ServiceState, origin: NodeId, exist: boolean): void {
  if (origin === node.self.id) endAct(node, "leftovers")
  const others = node.view?.leftovers?.filter((id) => id !== origin) ?? []
  updateView(node, () => ({ leftovers: exist ? [...others, origin] : others }))
}

export interface LeftoverStatus {
  /** Other nodes, at any site, that cannot stop a changed or removed service. Missing if there is none. */
  readonly failed_stops_on?: readonly string[]
}

export function leftoverStatus(node: ServiceState): LeftoverStatus {
  const elsewhere = [...node.sites.values()].flatMap(({ silent, leftover }) =>
    silent ? [] : (leftover ?? []),
  )
  const others = [...(node.view?.leftovers ?? []), ...elsewhere].filter((id) => id !== node.self.id)
  return others.length === 0 ? {} : { failed_stops_on: others.map((id) => nameOf(node, id)) }
}
