/**
 * Who holds a ticket, as far as this node knows.
 *
 * A ticket is the right of one site to run some services, as in Booth. A node knows for certain only whether
 * its own site holds it, because it counts those votes itself. For another holder it takes the best evidence
 * that it has: that site's heartbeats, then the site that its own site has voted for, then the last holder
 * that the witness (Booth's arbitrator) names.
 *
 * All of these can be out of date. They are shown to operators, and serve as a precaution against a forced
 * quorum, which is refused while a holder is heard. No site gets a ticket from them: that takes votes
 * (`../votes.ts`).
 *
 * Names that are stored or sent: `pledge` is this site's vote, `mandateTtl` the TTL of a site's vote, and
 * `voiceTtl` that of the witness's.
 */

import {
  elapsed,
  type Instant,
  remaining,
  type ServiceName,
  type SiteId,
} from "../../../../protocol/units.ts"
import { ticketLease } from "../../../../protocol/witness/lease.ts"
import { isHeard } from "../in-sync-sites.ts"
import type { TicketState, TicketsState } from "../state.ts"
import { holdsTicket, ticketUntil, votesStatus } from "../votes.ts"

export interface TicketStatus {
  readonly ticket: string
  readonly held: boolean
  readonly holder: string | undefined
  /** Another site's heartbeats say that it holds the ticket. Older agents do not send it. */
  readonly holder_heard?: boolean
  /** No site is heard to hold it, and none renews the witness's vote. `holder` is then the last one. */
  readonly vacant?: boolean
  readonly epoch: number
  readonly remaining_ms: number | undefined
  readonly pledged_to: string | undefined
  /** While it is held: the sites whose votes are valid. Older agents do not send it. */
  readonly voters?: readonly string[]
  /** While it is held: these votes are no majority without the witness's. Not from older agents. */
  readonly needs_witness?: boolean
}

export function ticketStatus(node: TicketsState, state: TicketState, now: Instant): TicketStatus {
  const held = holdsTicket(node, state, now)
  const atWitness = node.witness.watches.get(ticketLease(state.ticket))?.lease?.holder
  const lastAtWitness = atWitness?.kind === "site" ? atWitness.site : undefined
  const votedFor = state.pledge !== undefined && state.pledge.until > now ? state.pledge.site : undefined
  return {
    ticket: state.ticket,
    held,
    holder: held ? node.self.site : (holderHeard(node, state) ?? votedFor ?? lastAtWitness),
    holder_heard: holderHeard(node, state) !== undefined,
    ...(!held && isVacant(node, state, now) && { vacant: true }),
    epoch: held ? state.epoch : state.heardEpoch,
    remaining_ms: held ? remaining(now, ticketUntil(node, state)) : undefined,
    ...(held && votesStatus(node, state, now)),
    pledged_to: votedFor,
  }
}

/** The site whose heartbeats say that it holds the ticket. */
export function holderHeard({ sites }: TicketsState, { ticket }: TicketState): SiteId | undefined {
  return [...sites.values()].find(({ silent, bound }) => !silent && bound.get(ticket)?.held)?.site
}

/**
 * Whether no other site seems to hold the ticket. The holder that the witness names is no evidence, because
 * the name stays until another site claims the ticket. That may never happen, as when the other sites lack
 * the service's data. So only renewals at the witness show that a silent holder is alive. Members that do not
 * talk to the witness learn of them from the ring's token.
 */
function isVacant(node: TicketsState, state: TicketState, now: Instant): boolean {
  const { mandateTtl, voiceTtl, wanSilent } = node.config.timings
  if (holderHeard(node, state) !== undefined) return false
  // Another holder was seen recently (`otherSeen`). If it was cut off, it needs this long to turn to the
  // witness for its vote, and this site to see that.
  if (state.otherSeen !== undefined && elapsed(state.otherSeen, now) < mandateTtl + wanSilent) return false
  const watch = node.witness.watches.get(ticketLease(state.ticket))
  // The ticket is vacant if this node knows of no lease at the witness, or has seen no renewal for a whole
  // TTL.
  return watch === undefined || elapsed(watch.since, now) > (watch.lease?.ttl ?? voiceTtl)
}

/**
 * Whether a site that is not heard may still renew the service's ticket at the witness. This only selects the
 * reason that the status shows for a service that does not start here.
 */
export function mayBeHeldElsewhere(node: TicketsState, service: ServiceName, now: Instant): boolean {
  const ticket = node.config.services.find(({ name }) => name === service)?.ticket
  const state = ticket && node.tickets.get(ticket)
  if (state === undefined || node.config.witness === undefined) return false
  const hasSilentSite = [...node.sites.keys()].some((site) => !isHeard(node, site))
  return hasSilentSite && holderHeard(node, state) === undefined && !isVacant(node, state, now)
}
