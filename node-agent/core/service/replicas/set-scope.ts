/**
 * Decides whether an in-sync set still describes the data that its service has (SPEC RS35). Pure.
 *
 * The set lists the nodes that have every acknowledged write. That stops being true if the data changes
 * behind the cluster's back, and the set has then *lapsed*. There are two cases: the service was given other
 * data directories, or it was removed, and its last primary was left to run on its own (the set is *final*).
 *
 * A lapsed set is not enough to promote a node. `candidates.ts` then waits until all nodes of the service
 * have reported their *positions*: the epoch of the last primary that wrote their data, and an offset. So the
 * data of an absent node is never passed over. It chooses by those positions, and under a final set it
 * protects the data of the last primary.
 *
 * A lapsed set is not deleted, because a node that was down would bring an older one back, and that would
 * look valid. Instead each set carries a digest of its directories (`data`), so every node that has it comes
 * to the same conclusion. A set has no digest if the service declares no directory or a release before 0.3.0
 * made the set. Such a set lapses only by being final.
 *
 * The digest compares only paths. It misses data that is replaced within the same directory, a change of
 * directories that is undone before the next set is made, and two paths with the same 32-bit digest. The set
 * then counts as valid, and the remaining guard is that of every failover: `data-checks.ts` refuses a node
 * whose position is below one that the set's nodes are known to have reached.
 *
 * A set's `floor` is a position that all its nodes have reached. It is empty until the first primary takes
 * writes, and after an operator has accepted a loss of data.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { kindNamedBy } from "../../../../protocol/configuration/kind.ts"
import type { InSyncSet, Position } from "../../step/replica.ts"
import type { ServiceState } from "../state.ts"

type Described = Pick<ServiceState, "kinds">

/** A digest (FNV-1a) of the directories. It is short, because a set must fit into a datagram. */
export function scopeOf({ kinds }: Described, { resources }: ServiceConfig): Pick<InSyncSet, "data"> {
  const paths = resources.flatMap((each) => kindNamedBy(each, kinds)?.dataDirectories(each) ?? [])
  if (paths.length === 0) return {}
  const text = paths.map((path) => path.split("/").filter(Boolean).join("/")).join("\n")
  let digest = 0x811c9dc5
  for (let at = 0; at < text.length; at += 1) digest = Math.imul(digest ^ text.charCodeAt(at), 0x01000193)
  return { data: (digest >>> 0).toString(36) }
}

export function isOfOtherData(node: Described, service: ServiceConfig, set: InSyncSet | undefined): boolean {
  return set?.data !== undefined && set.data !== scopeOf(node, service).data
}

/** Whether the data may have been replaced since the set was made. */
export function hasLapsed(node: Described, service: ServiceConfig, set: InSyncSet | undefined): boolean {
  return set?.isFinal === true || isOfOtherData(node, service, set)
}

export const noPosition: Position = { epoch: "0", offset: 0 }

export function isEmpty({ epoch, offset }: Position): boolean {
  return epoch === "0" && offset === 0
}

/**
 * Whether the set's floor is empty, so that a node without data reaches it. Promoting that node would create
 * a database, so `candidates.ts` first requires all nodes to report that they are empty too, unless an
 * operator has chosen the node.
 *
 * A set without a digest is exempt: its service declares no data directory, or a release before 0.3.0 made
 * it. An empty node of that set may be promoted without waiting for the others, as in any failover. That is a
 * limit, because data on a node outside the set can then be passed over.
 */
export function risksEmptyStart(set: InSyncSet): boolean {
  return set.data !== undefined && isEmpty(set.floor)
}

/** Whether the choice of a primary may need the positions of all nodes, at all sites. */
export function needsAllPositions(
  node: Described,
  service: ServiceConfig,
  set: InSyncSet | undefined,
): boolean {
  return set === undefined || hasLapsed(node, service, set) || risksEmptyStart(set)
}
