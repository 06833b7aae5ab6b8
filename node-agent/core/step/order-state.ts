/**
 * What a node knows about the standing orders of its peers and the witness (SPEC OR3, OR4). It is in this
 * layer because links, quorum, tickets and services all read it.
 */

import type { Instant, NodeId } from "../../../protocol/units.ts"
import { type Order, ordersDigest } from "./order-list.ts"
import type { StepState } from "./state.ts"

/** What a node says about its own orders. */
export interface OrdersSummary {
  /** Empty if there are no orders. */
  readonly digest: string
  readonly disk: "stored" | "writing" | "failed"
  readonly isAtWitness: boolean
}

export interface PeerOrders extends OrdersSummary {
  /** The digest of the last list that this node has merged from the peer. */
  readonly read: string
  readonly pieces: readonly (readonly Order[] | undefined)[]
  /** Until then, this node asks for a list that the peer has named. */
  readonly wantedUntil: Instant | undefined
  /** No service is started or stopped meanwhile (SPEC OR4). */
  readonly isAwaited: boolean
  /** When the request was sent that the peer has not answered yet. */
  readonly askedAt?: Instant | undefined
}

export interface OrdersState {
  /** False only when a flight record from before 0.4.0 is replayed. */
  readonly isKept: boolean
  readonly digest: string
  /** The last write that changed the orders. */
  readonly write: number
  readonly peers: ReadonlyMap<NodeId, PeerOrders>
  readonly nextRequest: Instant
  /** From the last reply: the digest of the witness's orders, and the version of its newest envelope. */
  readonly atWitness: { readonly digest: string; readonly base: number; readonly isRead: boolean } | undefined
  /** How many replies in a row have shown that the witness does not store this node's current list. */
  readonly unstoredReplies?: number | undefined
}

export function startOrders(stored: readonly Order[] | undefined, now: Instant): OrdersState {
  return {
    isKept: true,
    digest: ordersDigest(stored ?? []),
    write: 0,
    peers: new Map(),
    nextRequest: now,
    atWitness: undefined,
  }
}

export function updateOrders(node: StepState, change: Partial<OrdersState>): void {
  node.orders = { ...node.orders, ...change }
}

/** The change that restarts the count of `unstoredReplies`, because one of the two lists has changed. */
export function withoutUnstored({ orders }: StepState): Partial<OrdersState> {
  return orders.unstoredReplies === undefined ? {} : { unstoredReplies: undefined }
}

/** Whether a member or a voter has orders that this node is still fetching. */
export function awaitsOrders({ orders }: StepState): boolean {
  for (const { isAwaited } of orders.peers.values()) if (isAwaited) return true
  return false
}

/** The witness has orders that this node cannot open, usually because it has missed a ring key rotation. */
export function hasUnreadOrders({ orders }: StepState): boolean {
  return orders.atWitness?.isRead === false
}

/** `quorumbeat witness accept`: the node does without those orders. Returns whether there were any. */
export function discardUnreadOrders(node: StepState): boolean {
  const { atWitness } = node.orders
  if (atWitness?.isRead !== false) return false
  updateOrders(node, { atWitness: { ...atWitness, isRead: true } })
  return true
}
