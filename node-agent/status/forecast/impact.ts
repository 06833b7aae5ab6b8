/** What the parts of the forecast share: the situation that it starts from, and its answers. */

import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import type { Instant, NodeId } from "../../../protocol/units.ts"
import type { ServiceForecast } from "../../../protocol/verdict.ts"
import type { View } from "../../core/quorum/state.ts"
import type { ServiceState } from "../../core/service/state.ts"
import type { FailoverReason } from "./reasons.ts"

export interface SiteSnapshot {
  readonly node: ServiceState
  readonly view: View
  readonly now: Instant
}

/** A service that is assigned to a member. */
export interface Running {
  readonly service: ServiceConfig
  readonly owner: NodeId
}

/** What one failure would do to one service. */
export interface Impact extends Omit<ServiceForecast, "service" | "reason" | "cause"> {
  readonly reason?: FailoverReason | undefined
  /** Nodes that could take over if they were not in standby. Left out if there are none. */
  readonly standby?: readonly string[] | undefined
}

/** Why a service would stay down. */
export interface Trouble extends Pick<Impact, "standby" | "loses_writes"> {
  readonly reason: FailoverReason
  /** It follows from the configuration, so there is nothing to repair. */
  readonly by_design: boolean
}

export function stops(trouble: Trouble): Impact {
  return { outcome: "not-survived", ...trouble }
}

/** The successor and the time are kept, because they are still the likely ones. */
export function doubted(impact: Impact, reason: FailoverReason | undefined): Impact {
  if (reason === undefined || impact.outcome !== "survived") return impact
  return { ...impact, outcome: "unknown", reason }
}

export function delayed(impact: Impact, wait: number, reason?: FailoverReason): Impact {
  if (impact.within_ms === undefined || wait <= 0) return impact
  const why = impact.outcome === "survived" ? (reason ?? impact.reason) : impact.reason
  return { ...impact, within_ms: Math.ceil(impact.within_ms + wait), reason: why }
}

/** One of two things would happen. `doubt` is the reason if only one of them is survived. */
export function either(a: Impact, b: Impact, doubt: FailoverReason): Impact {
  if (a.outcome !== b.outcome) return { outcome: "unknown", reason: doubt }
  if (a.within_ms === undefined || b.within_ms === undefined) return a
  const both = (x: readonly string[] | undefined, y: readonly string[] | undefined) =>
    x === undefined || y === undefined ? (x ?? y) : [...new Set([...x, ...y])]
  const slower = a.within_ms < b.within_ms ? b : a
  return { ...slower, nodes: both(a.nodes, b.nodes), sites: both(a.sites, b.sites) }
}
