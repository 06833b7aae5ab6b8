/** Whether a service survives the loss of any one node, or of its site, by the configuration alone. */
import type { ClusterConfig, ServiceConfig } from "../configuration/cluster.ts"
import { type Millis, millis } from "../units.ts"
import { type FaultBound, lossBounds } from "./failover.ts"
import { sitesWithNodes } from "./site-loss.ts"

export type Survival =
  | { readonly kind: "survived"; readonly within: Millis }
  | { readonly kind: "not-survived"; readonly reason: string }

export interface Survivals {
  readonly node: Survival
  /** `undefined` if the service's ticket has one site. */
  readonly site: Survival | undefined
}

export function survivalOf(config: ClusterConfig, service: ServiceConfig): Survivals {
  const { nodes, site } = lossBounds(config, service)
  const standing = standingReason(config, service)
  const judged = (bounds: readonly FaultBound[]): Survival => {
    const lost = bounds.find(({ worst }) => worst === undefined)
    const reason =
      standing ?? (lost && `if ${lost.fault.replace(", running the service", "")}, it ${verbOf(lost)}`)
    if (reason !== undefined) return { kind: "not-survived", reason }
    return { kind: "survived", within: millis(Math.max(0, ...bounds.map(({ worst }) => worst ?? 0))) }
  }
  const isSpread = sitesWithNodes(config, service).length > 1
  const bySite: Survival | undefined =
    site && (isSpread ? judged([site]) : { kind: "not-survived", reason: "no other site can run it" })
  return { node: judged(nodes), site: bySite }
}

function standingReason({ nodes }: ClusterConfig, service: ServiceConfig): string | undefined {
  const [first, second] = nodes.filter(({ id }) => service.nodes.includes(id))
  if (first === undefined) return "no node can run it"
  if (second === undefined) return `only ${first.name} can run it`
  return service.mode === "manual" ? "its mode is manual" : undefined
}

function verbOf({ isBlocked, outcome }: FaultBound): string {
  return isBlocked
    ? 'is blocked until an operator confirms that the node is off. Set proof = "gate" if it writes nothing that another node uses, and otherwise "watchdog"'
    : outcome
}
