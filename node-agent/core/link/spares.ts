/**
 * Spare links (SPEC SL): serial lines and disks. They are slow, so they carry the ring only while no network
 * to the peer works. Otherwise they carry only an occasional probe, which shows that they work.
 *
 * No node has to detect a failure first: a retransmitted frame also goes over the spare links, and a frame
 * that arrives first over a spare link is answered over it. While the ring depends on spare links, it uses
 * timings that suit the slowest of them. Lease durations do not change.
 */
import type { Timings } from "../../../protocol/configuration/cluster.ts"
import { spareTimings } from "../../../protocol/configuration/spare-links.ts"
import type { Frame, OrderedMessage } from "../../../protocol/frames/frame.ts"
import { after, elapsed, type Instant, type Millis, millis, type NodeId } from "../../../protocol/units.ts"
import type { Link, LinksState, LinksStep, PeerLinks, SpareState } from "./state.ts"

/** Interval of probes over spare links, which go to one peer at a time. */
export const probeSparesEvery = millis(1_000)

/** Two heartbeats of the slowest profile, so that a one-way failure is not rediscovered at each one. */
const usedFor = millis(2_000)

/** The timings for retransmission and failure detection. No lease depends on them. */
export function paceOf({ config, links }: LinksState): Timings {
  return links.spares?.inUse === true ? links.spares.timings : config.timings
}

export function startSpares({ config, self }: Pick<LinksState, "config" | "self">): SpareState | undefined {
  const found = spareTimings(
    config.timings,
    config.nodes.filter(({ site }) => site === self.site),
  )
  return found && { timings: found.timings, perByte: found.perByte, inUse: false, turn: 0 }
}

/** The token's retransmission timeout: the usual one, plus the time its messages take on a spare link. */
export function repeatTokenAfter(node: LinksState, messages: readonly OrderedMessage[]): Millis {
  const { retransmit } = paceOf(node)
  const { spares } = node.links
  if (spares?.inUse !== true) return retransmit
  const bytes = messages.reduce((sum, { payload }) => sum + payload.length, 0)
  return millis(retransmit + bytes * spares.perByte)
}

/** The spare links to a peer, with their zero-based link numbers. */
export function sparesTo(node: LinksState, to: NodeId): readonly (readonly [number, Link])[] {
  const networks = node.self.links.length
  const links = node.links.peers.get(to)?.links ?? []
  return links.flatMap((link, index) => (index < networks || link.isMissing ? [] : [[index, link] as const]))
}

/**
 * The peer did not answer, or sends over spare links itself. From now on frames to it take the spare links
 * too, until the networks have worked for a while.
 */
export function useSpares(step: LinksStep, to: NodeId): void {
  const { node, now } = step
  const peer = node.links.peers.get(to)
  if (node.links.spares === undefined || peer === undefined) return
  peer.sparesUntil = after(now, usedFor)
  followSpares(step)
}

export function withdrawFromSpares({ links }: LinksState): void {
  if (links.spares !== undefined) links.spares.isWithdrawn = true
}

/** A frame came over a spare link before any copy of it came over a network. */
export function noteFirstOverSpare(step: LinksStep, from: NodeId, link: number, kind: Frame["kind"]): void {
  if (link >= step.node.self.links.length && slotOf(kind) !== undefined) useSpares(step, from)
}

/** The peer at the other end of the line must not count a replaced frame as lost (SPEC SL5). */
export function noteReplaced(node: LinksState, line: number, slot: number): void {
  // Hellos are not counted as sent in the first place.
  if (slot === slotOf("hello")) return
  for (const id of node.links.peers.keys())
    for (const [index, link] of sparesTo(node, id)) if (index === line && link.sent > 0) link.sent -= 1
}

/** Decides whether the ring depends on spare links. Called in each step. */
export function followSpares({ node, now }: LinksStep): void {
  const { spares, peers } = node.links
  if (spares === undefined) return
  let inUse = false
  for (const [id, peer] of peers)
    inUse ||=
      needsSpares(node, peer, now) && sparesTo(node, id).some(([, link]) => mayWork(node, peer, link, now))
  spares.inUse = inUse
}

export function needsSpares(node: LinksState, peer: PeerLinks, now: Instant): boolean {
  if (peer.sparesUntil !== undefined && peer.sparesUntil > now) return true
  return peer.links
    .slice(0, node.self.links.length)
    .every((link) => link.level === "down" || isSilent(node, link, now))
}

/** Whether only a spare link can connect this node to a peer outside its ring, whose links are not rated. */
export function hasOnlySpares(node: LinksState, id: NodeId, now: Instant): boolean {
  if (node.links.spares === undefined || sparesTo(node, id).length === 0) return false
  const networks = node.links.peers.get(id)?.links.slice(0, node.self.links.length) ?? []
  return networks.every((link) => isSilent(node, link, now))
}

function isSilent({ config, links }: LinksState, { heard }: Link, now: Instant): boolean {
  const silence = Math.max(usedFor / 2, 3 * config.timings.heartbeat) * links.peers.size
  return heard === undefined || elapsed(heard, now) > silence
}

/**
 * Whether the peer was recently heard over this spare link, or over any link if this one is not known to be
 * down. The link of a new member has not been probed yet. Three of four probes may be lost.
 */
function mayWork(node: LinksState, peer: PeerLinks, link: Link, now: Instant): boolean {
  const isLate = (heard: Instant | undefined): boolean =>
    heard === undefined || elapsed(heard, now) > 4 * spareTurn(node)
  return !isLate(link.heard) || (link.level !== "down" && !isLate(peer.heard))
}

/** The longest time between two probes of one peer over its spare links. */
function spareTurn({ links, config }: LinksState): Millis {
  return millis((probeSparesEvery + config.timings.heartbeat) * links.peers.size)
}

/** Nodes that form a ring do not know yet which of their links work, and in which direction. */
export function formsRing(kind: Frame["kind"] | "hello"): boolean {
  return kind === "join" || kind === "evidence" || kind === "commit" || kind === "commit-ack"
}

/** The slot of a frame on a spare link. Undefined if the ring does not wait for such frames. */
export function slotOf(kind: Frame["kind"] | "hello"): number | undefined {
  const index = ringFrames.indexOf(kind)
  return index === -1 ? undefined : index + 1
}

const ringFrames: readonly (Frame["kind"] | "hello")[] = [
  ...(["hello", "token", "token-ack", "token-wanted", "probe", "probe-ack", "reachability"] as const),
  ...(["join", "evidence", "commit", "commit-ack"] as const),
]
