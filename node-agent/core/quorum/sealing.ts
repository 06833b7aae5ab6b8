/**
 * Decides when a node switches to encrypted memos (SPEC N5), and which unreadable memos it can do without
 * (SPEC VL10).
 *
 * The *memo* is a checkpoint of the site's decisions at the witness. It informs a membership (`view`) that
 * gets the witness's vote and shares no node with the previous holder. Memos are *sealed* (encrypted and
 * authenticated) with the ring key, so that the witness can neither read nor forge their content. The witness
 * is still trusted to return the latest memo (SPEC I8.1). Sealing raises two questions:
 *
 * - Older agents read only clear memos. So a node keeps a list of peers that may be older, and uses clear
 *   memos until it is empty. Only an authenticated datagram from a peer adds to the list at run time, so the
 *   witness cannot talk a node into clear memos.
 * - A memo may not open, for example after a key rotation. Ignoring it could lose decisions, and always
 *   refusing it would block the site. So after each change of keys or versions, a node stores its *floor*:
 *   the first quorate view with a majority of its own in which no member has lost its stored state. The nodes
 *   outside such a view have too few votes even with the witness's (SPEC V6). So the floor shares a node with
 *   every earlier view that had quorum by votes, and knows all that an earlier memo could tell. An unreadable
 *   memo from before the floor is therefore ignored. If a later memo does not open, the witness's vote is not
 *   used.
 */
import type { NodeId } from "../../../protocol/units.ts"
import { sealsAtWitness } from "../../../protocol/version.ts"
import type { Memo } from "../../../protocol/witness/lease.ts"
import { versionWith } from "../link/session.ts"
import { persist } from "../step/step.ts"
import { hasVotedQuorum } from "./rights.ts"
import type { QuorumState, QuorumStep, View } from "./state.ts"
import { postSoon } from "./witness-state.ts"

/** The nodes whose agents may need clear memos. */
export function olderAgents({ durable }: QuorumState): readonly NodeId[] {
  return durable.state.sealing?.older ?? []
}

/** Whether this node writes and accepts clear memos, which the witness can read and forge. */
export function usesClearMemos(node: QuorumState): boolean {
  return olderAgents(node).length > 0
}

/**
 * An authentic datagram has come from `peer`, which is listed if its protocol version is from before sealing
 * (`sealsAtWitness`). Nothing else makes a running node return to clear memos.
 */
export function noteAgentVersion(step: QuorumStep, peer: NodeId): void {
  const { node } = step
  if ((versionWith(node.sessions, peer) ?? sealsAtWitness) >= sealsAtWitness) return
  const { sealing } = node.durable.state
  if (sealing === undefined || sealing.older.includes(peer)) return
  persist(step, { sealing: { ...sealing, older: [...sealing.older, peer] } })
  postSoon(node)
}

/** A membership with a majority notes upgraded agents and new ring keys, each together with a new floor. */
export function trackSealing(step: QuorumStep): void {
  const { node, now } = step
  const { view, config, sessions, rotation } = node
  const { sealing } = node.durable.state
  // Only a majority whose members all have their stored state can be a floor.
  if (sealing === undefined || view?.standing.kind !== "majority-alone" || view.recordLost.length > 0) return
  const key = rotation.keys?.key ?? String(sessions.keyRing.active)
  const keyCount = sessions.keyRing.accepted.length
  const older = sealing.older.filter((id) => mayBeOlder(node, view, id))
  const isUpgraded = older.length < sealing.older.length
  // Neither versions nor keys have changed since the last floor.
  if (!isUpgraded && sealing.floor?.key === key && sealing.floor.keyCount === keyCount) return
  if (!hasVotedQuorum(node, now)) return
  const members = [...view.incarnations].map(([id, incarnation]) => ({ node: id, incarnation }))
  const floor = { key, keyCount, configuration: config.version, ring: view.ring.sequence, members }
  persist(step, { sealing: { ...sealing, older, floor } })
  if (isUpgraded) postSoon(node)
}

/** Whether a peer stays on the list of older agents. */
function mayBeOlder({ config, self, sessions }: QuorumState, view: View, id: NodeId): boolean {
  const site = config.nodes.find((each) => each.id === id)?.site
  // It was removed from the cluster.
  if (site === undefined) return false
  // An absent node of this site may have written a clear memo that the floor would not cover.
  if (site === self.site && !view.members.includes(id)) return true
  return (versionWith(sessions, id) ?? 0) < sealsAtWitness
}

/**
 * Whether the site's memo did not open, and may hold decisions that this node lacks. `origin` is the memo's
 * unencrypted label, which names its writer. A witness that falsified the label would gain no new power.
 * Making a memo seem obsolete has the effect of returning an empty one, and making it seem recent has the
 * effect of withholding the vote. The witness can do both without touching the label.
 */
export function isMemoMissing(node: QuorumState, { version, unopened: origin }: Memo): boolean {
  // It did open, or this node has read or written this version.
  if (origin === undefined || version === node.memoVersion) return false
  const { floor } = node.durable.state.sealing ?? {}
  // A clear memo is from before the switch to sealing. The last older agent leaves the list only together
  // with a new floor (`trackSealing`), which covers that memo. A node with new or lost state may have no
  // floor yet, and then cannot do without the memo. This assumes that agents are downgraded, and join a mixed
  // cluster, only while all nodes are online (SPEC N5.4).
  if (origin === "clear") return floor === undefined
  // This run of the agent wrote it, and so knows its content.
  if (origin.node === node.self.id && origin.incarnation === node.incarnation) return false
  // Nothing shows that it is obsolete.
  if (floor === undefined) return true
  // The writer's ring sequence is not above the floor's, so the memo was written no later than the floor.
  if (origin.ring <= floor.ring) return false
  // A memo with a higher ring sequence may still be older, because sequences start again at a site that was
  // rebuilt. It is older if its writer had started fewer times (`incarnation`) than in the floor, or is not
  // in the floor and had an older configuration.
  const writer = floor.members.find((member) => member.node === origin.node)
  if (writer === undefined) return origin.configuration >= floor.configuration
  return origin.incarnation >= writer.incarnation
}
