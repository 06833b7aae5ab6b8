/**
 * Nodes that run with another ring key, reject this node's restored record, or were added while this one was
 * away (SPEC FQ16, FQ17).
 *
 * They cannot read the notices of a force, so they never yield. Only the anchor can prevent the split brain,
 * by giving the force up. Their hellos lead to no session, and only ever take rights away.
 */

import { viewStanding } from "../../../protocol/configuration/votes.ts"
import { elapsed, type Instant, type NodeId } from "../../../protocol/units.ts"
import { heardAt } from "../link/links.ts"
import type { ServiceState } from "../service/state.ts"

/** In ms: several hellos. */
const heardWithin = 5_000

const isRecent = (at: Instant | undefined, now: Instant): boolean =>
  at !== undefined && elapsed(at, now) < heardWithin

/** Those of the nodes that are heard, but can have no session with this one. */
export function lockedOut(node: ServiceState, ids: readonly NodeId[], now: Instant): readonly NodeId[] {
  return ids.filter((id) => {
    const { otherKeyAt, rejectedAt } = node.links.peers.get(id) ?? {}
    return (isRecent(otherKeyAt, now) || isRecent(rejectedAt, now)) && !isRecent(heardAt(node, id), now)
  })
}

/** Why nodes that `lockedOut` has returned have no session with this one, and the remedy. */
export function lockoutOf(
  { links }: ServiceState,
  ids: readonly NodeId[],
  now: Instant,
): { readonly cause: string; readonly remedy: string } {
  return ids.some((id) => isRecent(links.peers.get(id)?.rejectedAt, now))
    ? { cause: "running, and rejecting this node's restored state.json", remedy: "See quorumbeat status" }
    : { cause: "running with another ring key", remedy: "Copy the newest ring.key to all nodes" }
}

/** Whether these nodes could get quorum, with the witness if need be, here or at a rival site. */
export function couldCompete({ config, self }: ServiceState, ids: readonly NodeId[]): boolean {
  const rivals = config.tickets.flatMap(({ sites }) => (sites.includes(self.site) ? sites : []))
  return config.nodes.some(
    ({ id, site }) =>
      ids.includes(id) &&
      [self.site, ...rivals].includes(site) &&
      viewStanding(config, site, ids).kind !== "minority",
  )
}

/** Describes a node that is heard, but that the operator cannot name, because this configuration lacks it. */
export function strangerHeard(
  { links: { stranger }, peers }: ServiceState,
  now: Instant,
): string | undefined {
  if (stranger === undefined || peers.has(stranger.id) || elapsed(stranger.at, now) >= heardWithin)
    return undefined
  const where = stranger.address === undefined ? "" : ` at ${stranger.address}`
  return `a node with id ${stranger.id} is running${where}, and is missing from this node's configuration`
}
