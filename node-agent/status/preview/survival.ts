/** Whether a service survives the loss of any one node, or of its site, by the configuration alone. */

import type { ClusterConfig, NodeConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { type FaultBound, lossBounds } from "../../../protocol/proof-sheet/failover.ts"
import { sitesWithNodes } from "../../../protocol/proof-sheet/site-loss.ts"
import { type Millis, millis, type ServiceName } from "../../../protocol/units.ts"
import { type Reason, reasonClause } from "../../core/service/coordinator/reasons.ts"
import { afterLoss, type ClusterModel, clusterModel } from "./cluster-model.ts"

export type Survival =
  | { readonly kind: "survived"; readonly within: Millis }
  | { readonly kind: "not-survived"; readonly reason: string }

export interface Survivals {
  readonly node: Survival
  /** `undefined` if the service's ticket has one site. */
  readonly site: Survival | undefined
}

/** A failure after which the service runs nowhere. Without `lost`, it does so before any failure. */
export interface Stranding {
  readonly lost?: string
  readonly reason: Reason
}

export type Strandings = Readonly<Record<keyof Survivals, ReadonlyMap<ServiceName, Stranding>>>

/** Tries the loss of each node and of each site, and keeps the first outage of each service. */
export function strandingsIn(cluster: ClusterModel): Strandings {
  const tried = (failureOf: (node: NodeConfig) => string) => {
    const found = new Map<ServiceName, Stranding>(
      [...cluster.outages].map(([name, reason]) => [name, { reason }]),
    )
    for (const [lost, nodes] of Map.groupBy(cluster.config.nodes, failureOf))
      for (const [name, reason] of afterLoss(cluster, nodes).outages)
        if (!found.has(name)) found.set(name, { lost, reason })
    return found
  }
  return { node: tried(({ name }) => name), site: tried(({ site }) => `site ${site}`) }
}

const known = new WeakMap<ClusterConfig, Strandings>()

/** For the placement that a start of all nodes gives. */
export function strandingsOf(config: ClusterConfig): Strandings {
  const strandings = known.get(config) ?? strandingsIn(clusterModel(config))
  known.set(config, strandings)
  return strandings
}

export function survivalOf(config: ClusterConfig, service: ServiceConfig): Survivals {
  const { nodes, site } = lossBounds(config, service)
  const judged = (kind: keyof Survivals, bounds: readonly FaultBound[]): Survival => {
    const stranding = strandingsOf(config)[kind].get(service.name)
    const unbounded = bounds.find(({ worst }) => worst === undefined)
    const detailed = unbounded
      ? `if ${unbounded.loss ?? unbounded.fault}, it ${verbOf(unbounded)}`
      : stranding && strandingText(stranding)
    if (detailed !== undefined)
      return { kind: "not-survived", reason: briefReason(config, service, kind) ?? detailed }
    return { kind: "survived", within: millis(Math.max(0, ...bounds.map(({ worst }) => worst ?? 0))) }
  }
  return { node: judged("node", nodes), site: site && judged("site", [site]) }
}

export function strandingText({ lost, reason }: Stranding): string {
  const because = `because ${reasonClause(reason)}`
  return lost === undefined ? `it does not start, ${because}` : `if ${lost} is lost, it stops, ${because}`
}

/** Shorter words for the obvious causes of an outage that has been found. */
function briefReason(
  config: ClusterConfig,
  service: ServiceConfig,
  lost: keyof Survivals,
): string | undefined {
  if (lost === "site" && sitesWithNodes(config, service).length < 2) return "no other site can run it"
  const [first, second] = config.nodes.filter(({ id }) => service.nodes.includes(id))
  if (first === undefined) return "no node can run it"
  if (second === undefined) return `only ${first.name} can run it`
  return service.mode === "manual" ? "its mode is manual" : undefined
}

function verbOf({ isBlocked, outcome }: FaultBound): string {
  return isBlocked
    ? 'is blocked until an operator confirms that the node is off. Set proof = "gate" if it writes nothing that another node uses, and otherwise "watchdog"'
    : outcome
}
