/**
 * Recognises an in-sync set that a site has made, has forgotten, and has learnt again from another site or
 * the witness (SPEC RS26.7).
 *
 * A node at the primary's site leaves the set in one step, which no other site has to store. So the copy that
 * comes back may list a node of this site that has left since, and that lacks acknowledged writes. Only the
 * data can tell, so `candidates.ts` compares the positions of all nodes of this site. The nodes of other
 * sites are not in doubt, because they leave only with the knowledge of the ticket's voters (SPEC RS24).
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import type { InSyncSet } from "../../step/replica.ts"
import { siteOf } from "../../ticket/in-sync-sites.ts"
import type { ServiceState } from "../state.ts"
import { setOf } from "./sets.ts"

/** The form in which this site stores a newer set that another site or the witness has reported. */
export function asLearnt(node: ServiceState, service: ServiceConfig, set: InSyncSet): InSyncSet {
  return nodesIfMadeHere(node, service, set).length > 1 ? { ...set, isRelearnt: true } : set
}

/** The nodes whose positions must be compared before one is promoted. Empty unless the set is relearnt. */
export function nodesToCompare(node: ServiceState, service: ServiceConfig): readonly NodeId[] {
  const set = setOf(node, service)
  return set?.isRelearnt === true ? nodesIfMadeHere(node, service, set) : []
}

/** The service's nodes at this site, if this site made the set. A set lists its primary first. */
function nodesIfMadeHere(node: ServiceState, service: ServiceConfig, set: InSyncSet): readonly NodeId[] {
  const isHere = (id: NodeId | undefined): boolean => siteOf(node, id) === node.self.site
  return isHere(set.nodes[0]) ? service.nodes.filter(isHere) : []
}

/** Whether another site made the set, and may have dropped its own replica `id` before it lost its state. */
export function mayHaveLeftUnseen(node: ServiceState, set: InSyncSet, id: NodeId): boolean {
  const [primary] = set.nodes
  const site = siteOf(node, id)
  if (site === undefined || id === primary || site !== siteOf(node, primary)) return false
  const reported = node.sites.get(site)?.replicas.get(set.service)
  return reported?.set?.isRelearnt === true || (set.voters !== undefined && reported?.counts === false)
}
