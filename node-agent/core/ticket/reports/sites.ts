/**
 * Handles what other sites send over the WAN: answers to requests for votes, releases of tickets, and the
 * signs of life and the votes in their heartbeats (SPEC M8). `site-frames.ts` dispatches the messages.
 *
 * Sites share no ring. Each site's coordinator (Pacemaker's DC) sends to all nodes of the others, and any
 * message may be lost or late. A site holds a ticket while a majority of the voters votes for it at one
 * epoch, which is like a Raft term. The three kinds of message carry different weight:
 * - Heartbeats and their absence decide nothing about who holds a ticket. They tell a site when a claim is
 *   worth trying. Silence never frees a vote, so a wrong suspicion makes no second holder.
 * - A granted vote is timed from when its request was first sent, so a late answer gives no extra time.
 * - A release frees this site's vote early. The holder sends it only after all its members have stopped
 *   counting the votes, and it names the epoch, so a late one cannot free a newer vote. If it is lost, the
 *   vote expires as usual.
 *
 * Names that are stored or sent: `pledge` is a site's vote, `unpledge` frees it, and `mandate` is a ticket. A
 * `view` is a membership, and `order` sends a message to all its members in the ring's total order.
 * `heardEpoch` is the highest epoch that the site has heard of, which its next claim exceeds.
 */

import {
  after,
  earlier,
  elapsed,
  epoch,
  type Instant,
  type Millis,
  millis,
  type NodeId,
  type SiteId,
  type Ticket,
} from "../../../../protocol/units.ts"
import type { SiteMessage } from "../../link/site-messages.ts"
import { isForced } from "../../quorum/force-rules.ts"
import { hasQuorum } from "../../quorum/rights.ts"
import { beginAct } from "../../quorum/view.ts"
import { order } from "../../ring/token.ts"
import { report } from "../../step/notices.ts"
import { log, withEntry } from "../../step/step.ts"
import { boundTo, updateTicket } from "../site-vote.ts"
import type { RemoteSite, TicketsState, TicketsStep } from "../state.ts"
import { countVote, holdsTicket } from "../votes.ts"

/**
 * Any frame from a node of another site shows that the site is reachable. After a silence, what it said about
 * its votes is out of date until its next heartbeat (`reported`).
 */
export function noteSite(step: TicketsStep, from: NodeId): void {
  const { node, now } = step
  const peer = node.peers.get(from)
  const site = peer === undefined ? undefined : node.sites.get(peer.node.site)
  if (site === undefined) return
  if (site.isUnreachable === true) report(step, "site-reachable", site.site, "its nodes are reachable again")
  const isBack = site.silent || site.heardSince === undefined
  const since = isBack ? { heardSince: now, reported: false, isUnreachable: false } : {}
  node.sites = withEntry(node.sites, site.site, { ...site, ...since, heard: now, silent: false })
}

/**
 * Reads from a heartbeat which site the sender has voted for, for each ticket, and for how much longer.
 * `held` says that the sender holds the ticket itself.
 */
export function boundElsewhere(
  { node, now }: TicketsStep,
  { bound = [], tickets: reported }: SiteMessage & { readonly kind: "heartbeat" },
): RemoteSite["bound"] {
  const { sites, tickets } = node.config
  return new Map(
    bound.flatMap(([ticket, to, remaining]) => {
      const name = tickets[ticket]?.name
      const site = sites[to]?.name
      if (name === undefined || site === undefined) return []
      const held = reported.some((each) => each.ticket === name && each.held)
      return [[name, { site, until: after(now, remaining), held }]]
    }),
  )
}

/** Where this site's votes are bound, as positions in the configuration. */
export function boundHere({ node, now }: TicketsStep): readonly (readonly [number, number, Millis])[] {
  const { sites, tickets } = node.config
  return tickets.flatMap(({ name }, ticket) => {
    const state = node.tickets.get(name)
    const pledge = state === undefined ? undefined : boundTo(state, now)
    if (pledge === undefined) return []
    const to = sites.findIndex((site) => site.name === pledge.site)
    return [[ticket, to, millis(Math.ceil(elapsed(now, pledge.until)))] as const]
  })
}

/**
 * A vote is timed from when its request was first sent. A refusal names an epoch that the next claim has to
 * exceed.
 */
export function onAnswer(step: TicketsStep, message: SiteMessage & { readonly kind: "pledge-answer" }): void {
  const { node, now } = step
  // A new holder normally starts a service only when the other sites' nodes are fenced, because they may
  // still run it. It need not wait if the epoch just below its own was released with all services stopped.
  // That covers earlier epochs too, because a site says so only if its own predecessors were fenced or had
  // released in the same way. The release is a fact about the past, so it stays true however late it arrives.
  if (message.followsRelease === true)
    updateTicket(node, message.ticket, ({ releasedEpoch }) => ({
      releasedEpoch: epoch(Math.max(releasedEpoch, message.epoch - 1)),
    }))
  if (message.granted) return countVote(step, message.ticket, message.id, message.epoch)
  log(step, "debug", "pledge-refused", { ticket: message.ticket, reason: message.reason })
  const state = node.tickets.get(message.ticket)
  // A holder has its majority without this voter, and keeps its epoch. But if an operator has forced quorum,
  // the site holds the ticket by its own vote alone. It then claims again above the voter's epoch, to regain
  // a real majority (SPEC FQ3).
  if (state === undefined || (holdsTicket(node, state, now) && !isForced(node))) return
  updateTicket(node, message.ticket, () => ({
    heardEpoch: epoch(Math.max(state.heardEpoch, message.known)),
    // Epoch 0 means no claim, so the next round starts one at a higher epoch. A late refusal of an earlier
    // claim ends nothing.
    ...(message.reason === "epoch-too-low" && message.epoch === state.epoch
      ? { epoch: epoch(0), nextClaim: now }
      : {}),
  }))
}

/**
 * The holder gave the ticket up, so this site's vote is free again. If the holder named this site as `next`,
 * this site may claim at once: it forgets that it saw a holder, and ends any pause. It still needs a
 * majority. `stopped` says that no node can still run the ticket's services.
 */
export function onReleased(
  step: TicketsStep,
  message: SiteMessage & { readonly kind: "mandate-released" },
): void {
  const { node, now } = step
  const { ticket, site, epoch: endedEpoch, stopped, next } = message
  forgetBound(node, ticket, site)
  if (next === node.self.site)
    updateTicket(node, ticket, () => ({ otherSeen: undefined, holdOff: undefined, nextClaim: now }))
  // The vote belongs to the whole site, so the coordinator frees it through the ring. `beginAct` is false if
  // that is under way already. Without a quorate coordinator, the vote just expires.
  if (node.view?.coordinator !== node.self.id || !hasQuorum(node, now)) return
  if (beginAct(node, `unpledge:${ticket}:${endedEpoch}`))
    order(step, { kind: "unpledge", ticket, site, epoch: endedEpoch, stopped, next: undefined })
}

/**
 * Votes that were bound to a site that gave up are free, whatever the last heartbeats said. This changes only
 * this node's picture of the other voters, by which it chooses when to claim.
 */
function forgetBound(node: TicketsState, ticket: Ticket, to: SiteId): void {
  for (const other of node.sites.values()) {
    if (other.bound.get(ticket)?.site !== to) continue
    const bound = new Map([...other.bound].filter(([name]) => name !== ticket))
    node.sites = withEntry(node.sites, other.site, { ...other, bound })
  }
}

export function isCoordinator(node: TicketsState): boolean {
  return node.membership.kind === "operational" && node.view?.coordinator === node.self.id
}

/** When the next heartbeat is due, or a site will have been quiet for long enough to note it. */
export function nextSiteWork(node: TicketsState): Instant | undefined {
  if (node.sites.size === 0) return undefined
  let next = isCoordinator(node) ? node.nextWanHeartbeat : undefined
  for (const { heard, silent, isUnreachable } of node.sites.values())
    if (isUnreachable !== true && heard !== undefined)
      next = earlier(next, after(heard, silent ? reportedSilenceMin : node.config.timings.wanSilent))
  return next
}

/**
 * A shorter silence raises no event. Events from both sites that the other is unreachable page the operators
 * at once, and a brief outage of the WAN is not worth that.
 */
const reportedSilenceMin = millis(1_500)

/**
 * A site is "silent" after `wan_silent_ms` without a frame, and "unreachable" once that is worth an event.
 */
export function noteSilentSites(step: TicketsStep): void {
  const { node, now } = step
  for (const { site, heard, silent, isUnreachable } of node.sites.values()) {
    // It was never heard, or is known to be unreachable.
    if (heard === undefined || isUnreachable === true) continue
    // It was heard recently.
    if (!silent && elapsed(heard, now) <= node.config.timings.wanSilent) continue
    const isLasting = elapsed(heard, now) > reportedSilenceMin
    if (!silent || isLasting) updateSite(node, site, { silent: true, isUnreachable: isLasting })
    if (isLasting && isCoordinator(node))
      report(step, "site-unreachable", site, "none of its nodes is reachable")
  }
}

export function updateSite(node: TicketsState, site: SiteId, change: Partial<RemoteSite>): void {
  const known = node.sites.get(site)
  if (known !== undefined) node.sites = withEntry(node.sites, site, { ...known, ...change })
}

export function noteWanHeartbeat(node: TicketsState, now: Instant): void {
  node.nextWanHeartbeat = after(now, node.config.timings.wanHeartbeat)
}
