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
import { isStopping } from "./moving.ts"
import { claimsLast, takeoversOfTicket } from "./reports/standby-reports.ts"
import { boundTo } from "./site-vote.ts"
import type { TicketState, TicketsState, TicketsStep } from "./state.ts"
import { mayVote } from "./vote-requests.ts"
import { holdsTicket, isColdTicket } from "./votes.ts"

/** Position among the ticket's sites: the first one is preferred. */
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
 * True if the site renews the ticket, or if a claim may succeed: its own vote is free, it is this site's
 * turn, and a majority is reachable.
 */
export function wantsToClaim(step: TicketsStep, state: TicketState): boolean {
  const { node, now } = step
  if (!isForOwnSite(node, state)) return false
  if (yieldsTicket(node, state.ticket)) return false
  if (moveOf(node, state.ticket) !== undefined)
    return holdsTicket(node, state, now) && isStopping(node, state.ticket, now)
  if (state.handover === "left") return false
  if (cannotRunServices(node, state.ticket)) return false
  if (holdsTicket(node, state, now)) return true
  // This is the usual case at a site without the ticket, so it precedes the more expensive checks.
  if (isBoundToOther(node, state, now)) return false
  // The site's own vote for its last claim was ordered but not yet delivered. A disk may be full or hung.
  if (state.ordering !== undefined && state.nextClaim <= now) return false
  // A site in maintenance starts nothing, so it leaves the ticket to others (SPEC S17).
  if (node.ordered.maintenance === true) return false
  // A site that lost its stored votes has lost its epochs too. By the end of its voting pause, it has
  // received the epochs of the other sites.
  if (!mayVote(node, now)) return false
  if (state.holdOff !== undefined && state.holdOff > now) return false
  if (now < coldUntil(node) && isColdTicket(node, state)) return false
  // A claim in progress no longer waits for a preferred site. Others may already have voted for it.
  const isClaiming = state.claimingSince !== undefined
  const from = isClaiming
    ? unseenFrom(node, state, millis(0))
    : claimFrom(node, state, isLastToClaim(step, state))
  return now >= from && isInReach(step, state)
}

/** Whether a claim may succeed, because no other site can hold the ticket as far as this one knows. */
export function isInReach(step: TicketsStep, state: TicketState): boolean {
  const { node, now } = step
  if (isBoundToOther(node, state, now)) return false
  if (isForced(node)) return true
  return winsTicket(node.config, state.ticket, sitesInReach(step, state), witnessInReach(step, state))
}

function isBoundToOther(node: TicketsState, state: TicketState, now: Instant): boolean {
  const to = boundTo(state, now) ?? state.ordering
  return to !== undefined && to.site !== node.self.site
}

/** Whether the site leaves a ticket that it could get to others, because it cannot use it (SPEC RS21). */
export function isLeftForData(step: TicketsStep, state: TicketState): boolean {
  const { node, now } = step
  if (!isForOwnSite(node, state) || holdsTicket(node, state, now)) return false
  const isLeft = state.handover === "left" || cannotRunServices(node, state.ticket)
  return isLeft && now >= claimFrom(node, state, isLastToClaim(step, state)) && isInReach(step, state)
}

/** A holder is treated as gone after this many missing heartbeats of the site that reported it. */
const heartbeatsMissing = 3

/**
 * Sites claim in the ticket's order of preference, at fixed intervals from when a holder was last seen. A
 * silent site is skipped, and gets its turn again when it becomes reachable. A site that could run none of
 * the services comes last if another one could (SPEC S31).
 */
export function claimFrom(node: TicketsState, state: TicketState, isLast: boolean): Instant {
  const better = sitesOf(node, state)
    .slice(0, rankOf(node, state))
    .flatMap((site) => {
      const other = node.sites.get(site)
      return other?.silent === true ? [] : [other?.heardSince ?? instant(0)]
    })
  const turn = isLast ? sitesOf(node, state).length : better.length
  const wait = millis(turn * node.config.timings.claimStagger)
  return instant(Math.max(unseenFrom(node, state, wait), ...better.map((since) => after(since, wait))))
}

function isLastToClaim({ node, now, above }: TicketsStep, state: TicketState): boolean {
  const others = takeoversElsewhere(node, state)
  // This site's own plan is made only if it can matter.
  if (!claimsLast([], others)) return false
  const here = above.takeovers(node, now)
  const services = node.config.services.filter(({ ticket }) => ticket === state.ticket)
  return claimsLast(
    services.flatMap(({ name }) => here.get(name) ?? []),
    others,
  )
}

export function takeoversElsewhere(node: TicketsState, { ticket }: TicketState): readonly Takeover[] {
  return [...node.sites.keys()].flatMap((site) => takeoversOfTicket(node, ticket, site))
}

function unseenFrom(node: TicketsState, state: TicketState, wait: Millis): Instant {
  const { wanHeartbeat } = node.config.timings
  const bound =
    state.pledge !== undefined && state.pledge.site !== node.self.site ? state.pledge.until : undefined
  // With three sites, two become free at the same time, and the preferred one claims first.
  if (sitesOf(node, state).length > 2 && bound !== undefined) return after(bound, wait)
  if (state.otherSeen !== undefined)
    return after(state.otherSeen, millis(heartbeatsMissing * wanHeartbeat + wait))
  return after(node.view?.activateAt ?? instant(Number.POSITIVE_INFINITY), wait)
}

/** The sites whose votes this site may get, with its own. */
function sitesInReach({ node, now }: TicketsStep, state: TicketState): readonly SiteId[] {
  return sitesOf(node, state).filter((site) => {
    if (site === node.self.site) return true
    const { heard, reported, bound } = node.sites.get(site) ?? {}
    // It may hold the ticket. A site that has just started would claim above its epoch, without success.
    if (reported !== true) return false
    const to = bound?.get(state.ticket)
    // A site that claims as well may give up. So this site waits as long as the claimant's vote for
    // itself may bind.
    const isRival = to !== undefined && to.site === site && !to.held
    if (to !== undefined && to.site !== node.self.site && !isRival && to.until > now) return false
    return heard !== undefined && elapsed(heard, now) < node.config.timings.wanSilent
  })
}

/**
 * True if the witness's lease is vacant, ours, or waited out. An unknown lease may be vacant, if the
 * witness answers at all.
 */
export function witnessInReach(step: TicketsStep, state: TicketState): boolean {
  const { node, now } = step
  const name = ticketLease(state.ticket)
  const lease = node.witness.watches.get(name)?.lease
  // The vote would come without the orders of the last holder (SPEC OR4).
  if (hasUnreadOrders(node)) return false
  if (node.witness.failures > 2 || node.witness.lastReply === undefined) return false
  if (node.witness.forcedBy !== undefined) return false
  if (isColdTicket(node, state) && mayBeForcedElsewhere(node, now)) return false
  if (lease?.holder === undefined) return true
  if (lease.holder.kind === "site" && lease.holder.site === node.self.site) return true
  return waitedOut(node, name, now) !== undefined
}
