/** Why the ring keeps forming anew, or does not take in a node that is up, for `status`. Decides nothing. */
import { type Instant, millis, type NodeId } from "../../../protocol/units.ts"
import { heardAt } from "../../core/link/links.ts"
import type { RingStep } from "../../core/ring/above.ts"
import {
  flappingPeers,
  isHeldBack,
  isWithin,
  knownSteadiness,
  lossTo,
  recentBreaks,
} from "../../core/ring/flapping.ts"
import { compatible, isBehind, markOf } from "../../core/ring/marks.ts"
import { probeInterval } from "../../core/ring/peers.ts"
import type { Peer, RingState } from "../../core/ring/state.ts"
import { nameOf } from "../../core/step/step.ts"

export interface FlappingNode {
  /** A peer, or this node itself. */
  readonly node: string
  /** The peers whose links show the fault. */
  readonly peers: readonly string[]
  /** No third node is heard, so the fault may as well be at this end of the link. */
  readonly either_end: boolean
  /** How often the ring broke in the last two minutes. */
  readonly breaks: number
  /** The share of round trips that fail. Undefined if the node drops out without scattered loss. */
  readonly loss_percent: number | undefined
  /** It is kept out of the ring. */
  readonly held: boolean
}

/** A peer that is up but cannot join, because frames do not arrive or its configuration differs. */
export type Unheard =
  /** The peer's frames arrive here, but it answers none of this node's. */
  | { readonly kind: "does-not-hear-this-node" }
  /** These nodes hear the peer, and this one does not. */
  | { readonly kind: "heard-only-by"; readonly nodes: readonly string[] }
  /** The peer and these members do not reach each other, in one direction or in both. */
  | { readonly kind: "does-not-reach"; readonly nodes: readonly string[] }
  /** The peer's configuration, which has this version, may not share a ring with this node's (SPEC LC6). */
  | { readonly kind: "other-configuration"; readonly version: number }

/** Loss of 30 % makes this many probes in a row fail too rarely to be taken for silence. */
const silentProbes = 10

function isRecent(node: RingState, at: Instant | undefined, now: Instant): boolean {
  return isWithin(at, now, millis(silentProbes * probeInterval(node)))
}

function heardPeers(node: RingState, now: Instant): readonly Peer[] {
  return [...node.peers.values()].filter(
    (peer) => peer.sameSite && isRecent(node, heardAt(node, peer.node.id), now),
  )
}

export function flappingNodes(step: Omit<RingStep, "effects">): readonly FlappingNode[] {
  const { node, now } = step
  const heard = heardPeers(node, now).map((peer) => peer.node.id)
  const flapping = flappingPeers(node).filter((id) => heard.includes(id))
  const holders = heard.filter((id) => isRecent(node, knownSteadiness(node, id)?.holdsSelfAt, now))
  const troubled = heard.filter((id) => flapping.includes(id) || lossTo(node, id) !== undefined)
  const describe = (id: NodeId, peers: readonly NodeId[], held: boolean): FlappingNode => {
    const loss = Math.max(...peers.map((each) => lossTo(node, each) ?? 0))
    const breaks = peers.map((each) => recentBreaks(knownSteadiness(node, each) ?? { breaks: [] }, now))
    return {
      node: nameOf(node, id),
      peers: peers.map((each) => nameOf(node, each)),
      either_end: heard.length === 1,
      breaks: Math.max(...breaks.map(({ length }) => length)),
      loss_percent: loss === 0 ? undefined : Math.round(100 * loss),
      held,
    }
  }
  if (holders.length > 0) return [describe(node.self.id, [...new Set([...troubled, ...holders])], true)]
  const isOwn = flapping.some((id) => knownSteadiness(node, id)?.flapping?.isOwnFault)
  if (isOwn || (flapping.length > 0 && troubled.length > 1 && 2 * troubled.length > heard.length))
    return [describe(node.self.id, troubled, false)]
  return flapping.map((id) => describe(id, [id], isHeldBack(step, id)))
}

/** For a peer that is no member. */
export function unheardOf(node: RingState, peer: Peer, now: Instant): Unheard | undefined {
  const { id } = peer.node
  if (!peer.sameSite || node.membership.kind !== "operational") return undefined
  const heard = heardPeers(node, now)
  const members = node.ring?.members ?? []
  if (!heard.includes(peer)) {
    // Only peers outside the ring keep reporting whom they reach.
    const others = heard.filter((each) => !members.includes(each.node.id) && each.reaches?.includes(id))
    const nodes = others.map((each) => each.node.name)
    return nodes.length === 0 ? undefined : { kind: "heard-only-by", nodes }
  }
  if (!isWithin(heardAt(node, id), now, millis(3 * probeInterval(node)))) return undefined
  const { unanswered = 0, answeredAt } = knownSteadiness(node, id) ?? {}
  if (unanswered >= silentProbes && !isRecent(node, answeredAt, now))
    return { kind: "does-not-hear-this-node" }
  if (peer.answered < silentProbes) return undefined
  const missed = members.filter(
    (member) => member !== node.self.id && peer.reaches?.includes(member) === false,
  )
  if (missed.length === 0) return otherConfiguration(node, peer)
  return { kind: "does-not-reach", nodes: missed.map((member) => nameOf(node, member)) }
}

function otherConfiguration(node: RingState, { configuration: mark }: Peer): Unheard | undefined {
  const own = markOf(node)
  if (mark === undefined || compatible(own, mark)) return undefined
  // A node that is behind gets the newer configuration without an operator.
  if ((own.confirmed && isBehind(mark, own)) || (mark.confirmed && isBehind(own, mark))) return undefined
  return { kind: "other-configuration", version: mark.version }
}
