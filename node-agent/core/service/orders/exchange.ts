/**
 * Spreads standing orders (SPEC OR3, OR4). Two nodes compare digests, and each fetches the other's list if it
 * differs. Coordinators do that with every node that they reach, and with the witness. Nothing is sent while
 * all lists are equal.
 */

import { frameLimits } from "../../../../protocol/frames/frame.ts"
import { after, type Instant, millis, type NodeId } from "../../../../protocol/units.ts"
import { storesOrders } from "../../../../protocol/version.ts"
import type { Reply, Summary } from "../../../../protocol/witness/summaries.ts"
import { versionWith } from "../../link/session.ts"
import { type SiteMessage, sendSiteMessage } from "../../link/site-messages.ts"
import { ringVersion } from "../../ring/token.ts"
import { memoized } from "../../step/derived.ts"
import { asciiJson } from "../../step/json.ts"
import { report } from "../../step/notices.ts"
import { newestOrders, type Order, ordersDigest, ordersOf } from "../../step/order-list.ts"
import {
  hasUnreadOrders,
  type OrdersSummary,
  type PeerOrders,
  updateOrders,
  withoutUnstored,
} from "../../step/order-state.ts"
import { log, nameOf, withEntry, withoutEntry } from "../../step/step.ts"
import { isCoordinator } from "../../ticket/reports/sites.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { learnOrders } from "./learning.ts"

/** In ms between two requests. An operator who waits for an answer gets the shorter one. */
const requestInterval = { usual: millis(250), waiting: millis(40) } as const

/** The least time between two requests, in ms per peer that is asked, so that a busy site is not flooded. */
const intervalPerPeer = 5

/** How long a node asks for a list that a peer has named. */
const fetchTimeout = millis(5_000)

const unknownPeer: PeerOrders = {
  digest: "",
  disk: "writing",
  isAtWitness: false,
  read: "",
  pieces: [],
  wantedUntil: undefined,
  isAwaited: false,
}

export function ownSummary({ orders: { digest, write, atWitness }, durable }: ServiceState): OrdersSummary {
  const disk = durable.written >= write ? "stored" : durable.problem === undefined ? "writing" : "failed"
  return { digest, disk, isAtWitness: atWitness?.digest === digest }
}

function peerOrders({ orders }: ServiceState, id: NodeId): PeerOrders {
  return orders.peers.get(id) ?? unknownPeer
}

function updatePeerOrders(node: ServiceState, id: NodeId, change: Partial<PeerOrders>): void {
  updateOrders(node, { peers: withEntry(node.orders.peers, id, { ...peerOrders(node, id), ...change }) })
}

/** The peer has restarted or left, so what it said no longer holds. */
export function forgetPeerOrders(node: ServiceState, id: NodeId): void {
  if (node.orders.peers.has(id)) updateOrders(node, { peers: withoutEntry(node.orders.peers, id) })
}

/** The peer has named its list. `isAwaited`: it did so as a new member or as a voter. */
export function notePeerOrders(step: ServiceStep, from: NodeId, digest: string, isAwaited = false): void {
  const { node, now } = step
  const before = peerOrders(node, from)
  if (digest !== before.digest)
    updatePeerOrders(node, from, { digest, disk: "writing", isAtWitness: false, pieces: [] })
  if (["", node.orders.digest, before.read].includes(digest)) return
  const wantedUntil = before.isAwaited ? before.wantedUntil : after(now, fetchTimeout)
  updatePeerOrders(node, from, { wantedUntil, isAwaited: isAwaited || before.isAwaited })
  if (before.wantedUntil === undefined) request(step, from)
}

/** A peer that is slow to answer is asked only at the usual interval, however many commands wait. */
function request(step: ServiceStep, to: NodeId): void {
  const { node, now } = step
  const { read, askedAt } = peerOrders(node, to)
  if (askedAt !== undefined && now < after(askedAt, requestInterval.usual)) return
  updatePeerOrders(node, to, { askedAt: now })
  sendSiteMessage(step, to, { kind: "orders-request", digest: node.orders.digest, read })
}

export function onOrdersRequested(
  step: ServiceStep,
  from: NodeId,
  { digest, read }: SiteMessage & { readonly kind: "orders-request" },
): void {
  const own = ownSummary(step.node)
  const pieces = inPieces([digest, read].includes(own.digest) ? [] : ordersOf(step.node))
  for (const [part, orders] of pieces.entries())
    sendSiteMessage(step, from, { kind: "orders", ...own, part, parts: pieces.length, orders })
  notePeerOrders(step, from, digest)
}

/** Leaves room in a frame for the other fields. */
const pieceCharacters = frameLimits.textBytes - 150

function inPieces(orders: readonly Order[]): readonly (readonly Order[])[] {
  const pieces: Order[][] = [[]]
  for (const each of orders) {
    const last = pieces.at(-1) ?? []
    if (asciiJson([...last, each]).length <= pieceCharacters) last.push(each)
    else pieces.push([each])
  }
  return pieces
}

/** A list is merged only when it is complete, because half of it may be a state that nobody ordered. */
export function onOrders(
  step: ServiceStep,
  from: NodeId,
  message: SiteMessage & { readonly kind: "orders" },
): void {
  const { node } = step
  const { digest, disk, isAtWitness, part, parts, orders } = message
  updatePeerOrders(node, from, { askedAt: undefined })
  const before = peerOrders(node, from)
  // A late answer says nothing about a list that the peer has named since.
  if (before.isAwaited && digest === before.read) return
  const known = before.digest === digest ? before.pieces : []
  const pieces = Array.from({ length: parts }, (_, index) => (index === part ? orders : known[index]))
  updatePeerOrders(node, from, { digest, disk, isAtWitness, pieces })
  if (pieces.includes(undefined)) return
  updatePeerOrders(node, from, { read: digest, pieces: [], wantedUntil: undefined, isAwaited: false })
  if (orders.length > 0)
    learnOrders(
      step,
      pieces.flatMap((each) => each ?? []),
    )
}

/** The members of this site, and of the sites that it hears. */
export function peersInReach({ view, sites, self }: ServiceState): readonly NodeId[] {
  const remote = [...sites.values()].flatMap(({ silent, members }) => (silent ? [] : members))
  return [...(view?.members ?? []), ...remote].filter((id) => id !== self.id)
}

/** Whether the peer's agent keeps standing orders; undefined if this node has never heard it. */
export function keepsOrders({ sessions }: ServiceState, id: NodeId): boolean | undefined {
  const version = versionWith(sessions, id)
  return version === undefined ? undefined : version >= storesOrders
}

function isConfirming({ operator }: ServiceState): boolean {
  return operator.requests.some(({ confirmBy }) => confirmBy !== undefined)
}

const peersToAsk = memoized<ServiceState, readonly NodeId[]>({
  parts: (node) => [node.orders, node.view, node.sites, node.self, node.operator, ringVersion(node)],
  derive: (node) => {
    const { orders, view, self } = node
    const isWaiting = isConfirming(node)
    // The coordinator may be an older agent, which spreads nothing.
    const spreads = view?.coordinator === self.id || ringVersion(node) < storesOrders
    const differing = peersInReach(node).filter((id) => {
      const { digest, disk } = peerOrders(node, id)
      // The coordinator also knows whether the witness has the orders.
      if (isWaiting) return digest !== orders.digest || disk === "writing" || id === view?.coordinator
      return digest !== orders.digest && (spreads || view?.coordinator === id)
    })
    const named = [...orders.peers].flatMap(([id, { wantedUntil }]) =>
      wantedUntil === undefined ? [] : [id],
    )
    return { value: [...new Set([...differing, ...named])], until: undefined }
  },
})

export function nextOrdersRequest(node: ServiceState): Instant | undefined {
  const { digest, peers, nextRequest } = node.orders
  if (digest === "" && peers.size === 0) return undefined
  return peersToAsk(node, node.steppedAt).length === 0 ? undefined : nextRequest
}

export function requestOrders(step: ServiceStep): void {
  const { node, now } = step
  const due = nextOrdersRequest(node)
  if (due === undefined || due > now) return
  const asked = peersToAsk(node, now)
  for (const id of asked) {
    const { digest, wantedUntil, isAwaited } = peerOrders(node, id)
    const isKnown = digest === node.orders.digest
    if (wantedUntil !== undefined && (isKnown || wantedUntil <= now)) {
      if (isAwaited && !isKnown) log(step, "warn", "orders-not-received", { from: nameOf(node, id) })
      updatePeerOrders(node, id, { wantedUntil: undefined, isAwaited: false })
    } else if (keepsOrders(node, id)) request(step, id)
  }
  const interval = requestInterval[isConfirming(node) ? "waiting" : "usual"]
  updateOrders(node, { nextRequest: after(now, millis(Math.max(interval, intervalPerPeer * asked.length))) })
}

/** A node has sealed these orders, so they are valid even if the witness is not trusted. */
export function noteWitnessOrders(step: ServiceStep, { orders: envelopes = [], shedding }: Reply): void {
  const { node } = step
  const before = node.orders.atWitness
  const digest = ordersDigest(newestOrders(ordersIn(envelopes.filter(({ isStale }) => !isStale))))
  const base = envelopes.at(-1)?.version ?? 0
  if (before?.digest === digest && before.base === base) {
    // A witness without any list may be older than 0.4.0 (SPEC OR7), and a lack of quota has its own alert.
    if (base > 0 && shedding !== "reserve") noteUnstored(step)
    return
  }
  const isRead = envelopes.every(({ text }) => text !== "")
  updateOrders(node, { atWitness: { digest, base, isRead }, ...withoutUnstored(node) })
  learnOrders(step, ordersIn(envelopes))
}

/** The first reply may belong to a post from before the order, and one post may have had no room for it. */
const unstoredRepliesMax = 3

/** Reports once for each list that the witness keeps an older one. */
function noteUnstored(step: ServiceStep): void {
  const { node } = step
  const { unstoredReplies = 0 } = node.orders
  if (unstoredReplies === unstoredRepliesMax || !isCoordinator(node) || !offersOrders(node)) return
  updateOrders(node, { unstoredReplies: unstoredReplies + 1 })
  if (unstoredReplies + 1 === unstoredRepliesMax)
    report(step, "witness-orders-outdated", node.self.name, `the list has ${ordersOf(node).length} orders`)
}

function ordersIn(envelopes: NonNullable<Reply["orders"]>): readonly Order[] {
  return envelopes.flatMap(({ text }) => (text === "" ? [] : JSON.parse(text)))
}

export function ordersToPost(node: ServiceState): Pick<Summary, "orders"> {
  if (!offersOrders(node)) return {}
  return { orders: { base: node.orders.atWitness?.base ?? 0, text: asciiJson(ordersOf(node)) } }
}

/** Each post offers the orders until a reply shows them. Only a holder replaces what it cannot open. */
function offersOrders(node: ServiceState): boolean {
  const { digest, atWitness } = node.orders
  if (!hasUnreadOrders(node)) return digest !== "" && digest !== atWitness?.digest
  const holds =
    node.sites.size === 0 || [...node.tickets.values()].some(({ gainedAt }) => gainedAt !== undefined)
  return holds && node.view?.wasQuorate === true
}
