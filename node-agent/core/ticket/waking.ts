/**
 * The witness's vote for a ticket is idle while the sites' votes form a majority, and is woken before it is
 * needed (SPEC M12).
 */
import { isWitnessVoter } from "../../../protocol/configuration/votes.ts"
import { after, elapsed, type Instant, millis } from "../../../protocol/units.ts"
import type { TicketState, TicketsState } from "./state.ts"
import { holdsTicket, ticketOfSitesUntil, witnessVoter } from "./votes.ts"

export function witnessVotes(node: TicketsState, { ticket }: TicketState): boolean {
  return isWitnessVoter(node.config, ticket)
}

/**
 * Share of a vote's TTL that has to remain when the witness's vote is asked for: time for two posts.
 */
const wakingShare = 5 / 8

/**
 * True if the sites' votes are not a majority, or soon will not be. The witness's vote then has to arrive
 * before they expire. Otherwise it stays idle (SPEC M12).
 */
export function needsWitness(node: TicketsState, state: TicketState, now: Instant): boolean {
  const from = witnessNeededFrom(node, state)
  return from === undefined || from <= now
}

/** When the witness's vote becomes needed. Undefined if the votes of the sites make no majority now. */
export function witnessNeededFrom(node: TicketsState, state: TicketState): Instant | undefined {
  const until = ticketOfSitesUntil(node, state)
  return until === undefined ? undefined : after(until, millis(-wakingShare * node.config.timings.mandateTtl))
}

/**
 * True if the witness's vote is needed and will expire soon, so that the claim cannot wait for the next
 * regular post.
 */
export function isWaking(node: TicketsState, state: TicketState, now: Instant): boolean {
  if (!witnessVotes(node, state) || !needsWitness(node, state, now)) return false
  const vote = state.votes.get(witnessVoter)
  return vote?.epoch !== state.epoch || elapsed(now, vote.until) < node.config.timings.voiceTtl / 2
}

/**
 * True if the coordinator has to wake the witness's vote by now, as far as another member knows. The member
 * claims as well, because the coordinator's post may be lost (SPEC M12). It learns of votes from the token, a
 * rotation late for each ticket whose votes take their turn there.
 */
export function isWakingLate(node: TicketsState, state: TicketState, now: Instant): boolean {
  const { tickets, timings } = node.config
  const sharedTickets = tickets.filter(({ sites }) => sites.length > 1).length
  const late = sharedTickets * (timings.heartbeat + 2 * timings.pass)
  return holdsTicket(node, state, now) && isWaking(node, state, after(now, millis(-late)))
}
