/** High-water marks (SPEC RS36): which of them apply to a service's data. */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { SiteId } from "../../../../protocol/units.ts"
import { compareActivations } from "../../replicated/activation-epoch.ts"
import type { HighWaterMark, KnownMark } from "../../step/replica.ts"
import { newestSet } from "../../ticket/in-sync-sites.ts"
import { otherSitesOf } from "../../ticket/set-voters.ts"
import type { ServiceState } from "../state.ts"
import { hasLapsed, isEmpty } from "./set-scope.ts"

/**
 * The highest mark that the data of every in-sync node must have reached. Marks of earlier histories are
 * left out. If its `history` is above the set's, the set was rolled back too, and no position satisfies it.
 */
export function highestMark(node: ServiceState, service: ServiceConfig): KnownMark | undefined {
  const mark = node.highWater.get(service.name)?.highest
  const set = newestSet(node, service)
  if (mark === undefined || set === undefined || hasLapsed(node, service, set)) return undefined
  if (set.history !== undefined) return mark.history >= set.history ? mark : undefined
  // An older agent ordered the set. A node with a later mark would have brought a later set as well.
  const order = compareActivations(mark.epoch, set.floor.epoch)
  return !isEmpty(set.floor) && (order === 0 || (order > 0 && mark.source === "witness")) ? mark : undefined
}

/**
 * The last mark that this node's own replica had reached. It survives restarts, and the marks of a primary
 * that does not wait for this node. If its `history` is not the set's, an operator has given it up since.
 */
export function ownMark(node: ServiceState, { name }: ServiceConfig): HighWaterMark | undefined {
  return node.highWater.get(name)?.own
}

/** The voters whose marks this node has not heard since it started. Only the coordinator asks the witness. */
export function unheardMarks(node: ServiceState, service: ServiceConfig): readonly (SiteId | "witness")[] {
  const sites = otherSitesOf(node, service.ticket).filter(
    (site) => node.sites.get(site)?.replicas.has(service.name) !== true,
  )
  const isUnheard = node.config.witness !== undefined && node.witness.lastReply === undefined
  return isUnheard ? [...sites, "witness"] : sites
}
