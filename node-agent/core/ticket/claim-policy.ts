/**
 * When a site asks for a ticket, which is the right to run the ticket's services, as in Booth (SPEC M10).
 *
 * A ticket needs a majority of its voters: its sites and the witness (Booth's arbitrator). A vote binds its
 * voter for some seconds and uses up an epoch, which is like a Raft term. So a claim that fails is costly:
 * rivals can split the votes, and a site that has voted for itself no longer renews its vote for the holder.
 * Sites therefore claim one after another in the ticket's order of preference, and only if the holder seems
 * gone, a majority seems reachable, and they could run the services.
 *
 * This is policy. Each voter binds itself to one site at a time, whoever asks (`vote-requests.ts`), and any
 * two majorities share a voter. So a claim at the wrong moment can delay a takeover or cost the holder a
 * vote, but makes no second holder. Only three kinds of check here matter for safety, because that argument
 * does not cover them:
 *
 * - A site that has lost its stored votes does not claim for a while (`mayVote`).
 * - A site stands back if an operator has forced quorum elsewhere, or may have, because a forced quorum needs
 *   no majority (the checks that cite SPEC FQ).
 * - A site does not ask for the witness's vote while it cannot read the operator's orders that are stored
 *   there (`hasUnreadOrders`).
 *
 * `pledge` is the stored name of this site's own vote, and a `view` is a membership. A site is "silent" when
 * nothing has arrived from it for `wan_silent_ms`. `otherSeen` is when another holder was last seen, and
 * `claimingSince` is set while a claim has no majority yet.
 */

import { winsTicket } from "../../../protocol/configuration/votes.ts"
import {
  after,
  elapsed,
  type Instant,
  instant,
  type Millis,
  millis,
  type SiteId,
} from "../../../protocol/units.ts"
import { ticketLease } from "../../../protocol/witness/lease.ts"
import type { Takeover } from "../link/standby-report.ts"
import { coldUntil, isForced, mayBeForcedElsewhere, yieldsTicket } from "../quorum/force-rules.ts"
import { waitedOut } from "../quorum/watch.ts"
import { hasUnreadOrders } from "../step/order-state.ts"
import { cannotRunServices } from "./edited-services.ts"
import { moveOf } from "./in-sync-sites.ts"
import { listenTimeOf } from "./listen-time.ts"
import { isStopping } from "./moving.ts"
import { claimsLast, takeoversOfTicket } from "./reports/standby-reports.ts"
import { boundTo } from "./site-vote.ts"
import type { TicketState, TicketsState, TicketsStep } from "./state.ts"
import { mayVote } from "./vote-requests.ts"
import { holdsTicket, isColdTicket } from "./votes.ts"

/** This site's position among the ticket's sites. The first one is preferred. */
export function rankOf(node: TicketsState, state: TicketState): number {
  return Math.max(0, sitesOf(node, state).indexOf(node.self.site))
}

function isForOwnSite(node: TicketsState, state: TicketState): boolean {
  return sitesOf(node, state).includes(node.self.site)
}

function sitesOf(node: TicketsState, { ticket }: TicketState): readonly SiteId[] {
  return node.config.tickets.find(({ name }) => name === ticket)?.sites ?? []
}

/**
 * Whether the site asks for votes now. First come the reasons for which even a holder stops renewing. Any
 * other holder renews. A site without the ticket claims if it is free to, it is its turn, and a majority
 * seems reachable.
 */
export function wantsToClaim(step: TicketsStep, state: TicketState): boolean {
  const { node, now } = step
  // The configuration does not let this site hold the ticket.
  if (!isForOwnSite(node, state)) return false
  // An operator has forced quorum at another site, which takes the ticket without a majority (SPEC FQ5).
  if (yieldsTicket(node, state.ticket)) return false
  // An operator is moving the ticket away. It is renewed only so that its services can stop in order.
  if (moveOf(node, state.ticket) !== undefined)
    return holdsTicket(node, state, now) && isStopping(node, state.ticket, now)
  // No node here is able to run the services, and the site has left them to another one (SPEC RS21.3).
  if (state.handover === "left") return false
  // Each service lacks its data here, or waits for an edited file to reach the other sites.
  if (cannotRunServices(node, state.ticket)) return false
  // The site has lost the network of its clients, so another site should take over (SPEC CO9).
  if (step.above.isSiteDark(node, state.ticket)) return false
  // A renewal.
  if (holdsTicket(node, state, now)) return true
  // The site has voted for another one. This is the usual case, so it precedes the more expensive checks.
  if (isBoundToOther(node, state, now)) return false
  // The site's members have not all stored its own vote (`ordering`), although the next requests are due. A
  // member's disk may be full or hung. The site stops asking, so that the other voters become free again.
  if (state.ordering !== undefined && state.nextClaim <= now) return false
  // A site in maintenance starts nothing, so it leaves the ticket to others (SPEC S17).
  if (node.ordered.maintenance === true) return false
  // A site that lost its stored votes may not vote until those have expired. It has lost its epochs too, and
  // could give an old one a second holder. So it does not claim either, and meanwhile learns the epochs from
  // the sites that it hears (SPEC M6.1).
  if (!mayVote(node, now)) return false
  // The site has just released the ticket or abandoned a claim, and lets the others go first.
  if (state.holdOff !== undefined && state.holdOff > now) return false
  // The agent has just started and has not met all sites (it is "cold"). One of them may run under a forced
  // quorum, and gets a moment to say so (SPEC FQ6).
  if (now < coldUntil(node) && isColdTicket(node, state)) return false
  // A claim in progress no longer waits for a preferred site. Others may already have voted for it.
  const isClaiming = state.claimingSince !== undefined
  const from = isClaiming
    ? unseenFrom(node, state, millis(0))
    : claimFrom(node, state, isLastToClaim(step, state))
  return now >= from && isInReach(step, state)
}

/** Whether a claim may succeed: a majority of the voters seems reachable and free to vote for this site. */
export function isInReach(step: TicketsStep, state: TicketState): boolean {
  const { node, now } = step
  if (isBoundToOther(node, state, now)) return false
  // An operator has forced quorum here and assured that the absent nodes are off, so the site's own vote is
  // enough.
  if (isForced(node)) return true
  return winsTicket(node.config, state.ticket, sitesInReach(step, state), witnessInReach(step, state))
}

/** A vote that is still on its way round the ring (`ordering`) counts as given. */
function isBoundToOther(node: TicketsState, state: TicketState, now: Instant): boolean {
  const to = boundTo(state, now) ?? state.ordering
  return to !== undefined && to.site !== node.self.site
}

/**
 * Whether the site leaves a ticket that it could get to others, because it cannot run the services, for
 * example without their data (SPEC RS21).
 */
export function isLeftForData(step: TicketsStep, state: TicketState): boolean {
  const { node, now } = step
  if (!isForOwnSite(node, state) || holdsTicket(node, state, now)) return false
  const isLeft = state.handover === "left" || cannotRunServices(node, state.ticket)
  return isLeft && now >= claimFrom(node, state, isLastToClaim(step, state)) && isInReach(step, state)
}

/** A holder is treated as gone after this many missing heartbeats of the site that reported it. */
const heartbeatsMissing = 3

/**
 * When it is this site's turn. Sites claim in the ticket's order of preference, at fixed intervals from when
 * a holder was last seen. A silent site is skipped, and gets its turn again when it becomes reachable. With
 * `isLast`, this site waits for the turns of all sites.
 */
export function claimFrom(node: TicketsState, state: TicketState, isLast: boolean): Instant {
  const preferredAbleFrom = sitesOf(node, state)
    .slice(0, rankOf(node, state))
    .flatMap((site) => {
      const other = node.sites.get(site)
      if (other?.silent === true) return []
      // The site may have just started, and must then listen before it can claim (SPEC LC32.3).
      return other?.heardSince === undefined
        ? instant(0)
        : after(other.heardSince, listenTimeOf(node.config, site))
    })
  const turn = isLast ? sitesOf(node, state).length : preferredAbleFrom.length
  const wait = millis(turn * node.config.timings.claimStagger)
  const afterPreferred = preferredAbleFrom.map((since) => after(since, wait))
  return instant(Math.max(unseenFrom(node, state, wait), ...afterPreferred))
}

/**
 * A site that could run none of the services comes last if another one could (SPEC S31). A "takeover" is a
 * site's forecast of whether it could start a service, and on which node. Other sites send theirs in
 * heartbeats.
 */
function isLastToClaim({ node, now, above }: TicketsStep, state: TicketState): boolean {
  const others = takeoversElsewhere(node, state)
  // No other site would try, so this site's own forecast need not be worked out.
  if (!claimsLast([], others)) return false
  const here = above.takeovers(node, now)
  const services = node.config.services.filter(({ ticket }) => ticket === state.ticket)
  return claimsLast(
    services.flatMap(({ name }) => here.get(name) ?? []),
    others,
  )
}

export function takeoversElsewhere(
  node: TicketsState,
  { ticket }: TicketState,
): readonly (readonly Takeover[])[] {
  return [...node.sites.keys()].map((site) => takeoversOfTicket(node, ticket, site))
}

/** The instant at which the ticket seems to have been vacant for `wait`. */
function unseenFrom(node: TicketsState, state: TicketState, wait: Millis): Instant {
  const { wanHeartbeat } = node.config.timings
  const bound =
    state.pledge !== undefined && state.pledge.site !== node.self.site ? state.pledge.until : undefined
  // This site has voted for the old holder, and cannot claim before that vote expires. With three or more
  // sites, other contenders become free at about the same time. So the wait counts from that expiry, and the
  // preferred site still claims first.
  if (sitesOf(node, state).length > 2 && bound !== undefined) return after(bound, wait)
  // Another holder was seen, and counts as gone when its heartbeats stay away.
  if (state.otherSeen !== undefined)
    return after(state.otherSeen, millis(heartbeatsMissing * wanHeartbeat + wait))
  // None was seen, so the wait begins when this membership may act, after the rights of earlier ones have
  // expired.
  return after(node.view?.activateAt ?? instant(Number.POSITIVE_INFINITY), wait)
}

/** The sites whose votes this site may get, with its own. */
function sitesInReach({ node, now }: TicketsStep, state: TicketState): readonly SiteId[] {
  return sitesOf(node, state).filter((site) => {
    if (site === node.self.site) return true
    const { heard, reported, bound } = node.sites.get(site) ?? {}
    // No heartbeat has said yet whom that site has voted for. It may be the holder, and would then refuse.
    if (reported !== true) return false
    const to = bound?.get(state.ticket)
    // A site that has voted for itself but does not hold the ticket may give up, so it still counts.
    const isRival = to !== undefined && to.site === site && !to.held
    // Its vote is bound to a third site, or to itself as the holder.
    if (to !== undefined && to.site !== node.self.site && !isRival && to.until > now) return false
    return heard !== undefined && elapsed(heard, now) < node.config.timings.wanSilent
  })
}

/**
 * Whether the witness may give this site its vote. It keeps each ticket as a lease, which has to be vacant,
 * this site's, or "waited out": seen without a renewal for its whole TTL.
 */
export function witnessInReach(step: TicketsStep, state: TicketState): boolean {
  const { node, now } = step
  const name = ticketLease(state.ticket)
  const lease = node.witness.watches.get(name)?.lease
  // The witness has an operator's orders that this node cannot decrypt. With its vote the site could start a
  // service that was ordered to stay stopped (SPEC OR4).
  if (hasUnreadOrders(node)) return false
  // The witness does not answer.
  if (node.witness.failures > 2 || node.witness.lastReply === undefined) return false
  // The witness reports a forced quorum, whose site may hold the ticket without any other vote (SPEC FQ12).
  if (node.witness.forcedBy !== undefined) return false
  // A site that has not met all others since it started waits until the witness has been answering for long
  // enough to have learnt of such a force (SPEC FQ6).
  if (isColdTicket(node, state) && mayBeForcedElsewhere(node, now)) return false
  // The lease is vacant, or not seen yet. A wrong guess is harmless, because the witness then refuses.
  if (lease?.holder === undefined) return true
  if (lease.holder.kind === "site" && lease.holder.site === node.self.site) return true
  return waitedOut(node, name, now) !== undefined
}
