/**
 * Decides when a node switches to sealed memos (SPEC N5), and which memos it can do without (SPEC VL10).
 * Both follow from sessions and memberships alone, so the witness has no say in them.
 */
import type { NodeId } from "../../../protocol/units.ts"
import { sealsAtWitness } from "../../../protocol/version.ts"
import type { Memo } from "../../../protocol/witness/lease.ts"
import { versionWith } from "../link/session.ts"
import { persist } from "../step/step.ts"
import { hasQuorum } from "./rights.ts"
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

/** An authentic datagram has come from `peer`. Nothing else makes a running node return to clear memos. */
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
  if (sealing === undefined || view?.standing.kind !== "majority-alone" || view.recordLost.length > 0) return
  const key = rotation.keys?.key ?? String(sessions.keyRing.active)
  const keyCount = sessions.keyRing.accepted.length
  const older = sealing.older.filter((id) => mayBeOlder(node, view, id))
  const isUpgraded = older.length < sealing.older.length
  if (!isUpgraded && sealing.floor?.key === key && sealing.floor.keyCount === keyCount) return
  if (!hasQuorum(node, now)) return
  const members = [...view.incarnations].map(([id, incarnation]) => ({ node: id, incarnation }))
  const floor = { key, keyCount, configuration: config.version, ring: view.ring.sequence, members }
  persist(step, { sealing: { ...sealing, older, floor } })
  if (isUpgraded) postSoon(node)
}

function mayBeOlder({ config, self, sessions }: QuorumState, view: View, id: NodeId): boolean {
  const site = config.nodes.find((each) => each.id === id)?.site
  if (site === undefined) return false
  if (site === self.site && !view.members.includes(id)) return true
  return (versionWith(sessions, id) ?? 0) < sealsAtWitness
}

/**
 * Whether the site's memo did not open, and may hold decisions that this node lacks. The origin is not
 * authentic, but a false one does no more than an empty memo or a withheld vote.
 */
export function isMemoMissing(node: QuorumState, { version, unopened: origin }: Memo): boolean {
  if (origin === undefined || version === node.memoVersion) return false
  const { floor } = node.durable.state.sealing ?? {}
  if (origin === "clear") return floor === undefined
  if (origin.node === node.self.id && origin.incarnation === node.incarnation) return false
  if (floor === undefined) return true
  if (origin.ring <= floor.ring) return false
  // Ring sequences start again at a site that was rebuilt.
  const writer = floor.members.find((member) => member.node === origin.node)
  if (writer === undefined) return origin.configuration >= floor.configuration
  return origin.incarnation >= writer.incarnation
}
