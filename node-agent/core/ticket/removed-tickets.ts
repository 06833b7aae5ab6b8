/**
 * Keeps a ticket's epoch rising when a live change of the configuration removes the ticket, or all its other
 * sites (SPEC LC18, LC21).
 *
 * A ticket is the right of one site to run some services, as in Booth. Each new holder has a higher epoch,
 * like a Raft term, and services use that epoch as their fencing token. If a ticket of the same name came
 * back and began at zero, its services would look older than their predecessors. So a node keeps the ticket's
 * entry on disk with an epoch above all that it knows. Its site may have missed the last holder's epoch, so
 * heartbeats pass these entries between the sites, and each keeps the highest. Epochs are only ever raised
 * here, and skipping some is harmless.
 *
 * Destroyed sites can pass nothing on. A remaining site that never learned their last epochs may therefore
 * continue at a lower one (SPEC LC21.3). This file does not prevent two holders. That is done by the checks
 * before a ticket is added or a site is declared destroyed (SPEC LC18.2, LC21).
 */

import { type Epoch, epoch, type Ticket } from "../../../protocol/units.ts"
import { persist } from "../step/step.ts"
import { maxEpoch, reportGivenAway, updateTicket } from "./site-vote.ts"
import type { TicketState, TicketsState, TicketsStep } from "./state.ts"
import { withHighest } from "./stored.ts"

/** A live change removes the ticket. */
export function removeTicket(step: TicketsStep, state: TicketState): void {
  reportGivenAway(step, state)
  storeHigherEpoch(step, state)
}

/**
 * An operator has declared all other sites of the ticket destroyed. No more votes will raise its epoch, so
 * services here start at one above the highest that this node knows.
 */
export function continueAlone(step: TicketsStep, state: TicketState): void {
  const knownEpoch = storeHigherEpoch(step, state)
  updateTicket(step.node, state.ticket, () => ({ knownEpoch }))
}

/**
 * Stores an epoch above all that this node knows of the ticket, and returns it. `knownEpoch` is the highest
 * that its site has voted for, and `heardEpoch` the highest that it has heard of. If both are zero, no holder
 * is known that would have to be outranked, and the epoch stays zero.
 */
function storeHigherEpoch(step: TicketsStep, state: TicketState): Epoch {
  const { ticket } = state
  const highest = maxEpoch(state.knownEpoch, state.heardEpoch)
  const { tickets } = step.node.durable.state
  const known = tickets.find((each) => each.ticket === ticket)
  const entry = withHighest(ticket, known, { ...state, epoch: epoch(highest === 0 ? 0 : highest + 1) })
  persist(step, { tickets: [...tickets.filter((each) => each.ticket !== ticket), entry] })
  return entry.epoch
}

/** Removed tickets and their epochs, for other sites that may reuse a name. Undefined if there are none. */
export function removedTickets({
  tickets,
  durable,
}: TicketsState): readonly (readonly [Ticket, Epoch])[] | undefined {
  const removed = durable.state.tickets.filter(({ ticket }) => !tickets.has(ticket))
  return removed.length === 0 ? undefined : removed.map(({ ticket, epoch }) => [ticket, epoch])
}

/** Takes over the epochs that another site reports for its removed tickets. */
export function noteRemovedTickets(
  step: TicketsStep,
  reported: ReturnType<typeof removedTickets> = [],
): void {
  const { node } = step
  for (const [ticket, lastEpoch] of reported) {
    // If the ticket exists here, the next claim exceeds this epoch.
    updateTicket(node, ticket, ({ heardEpoch }) => ({ heardEpoch: maxEpoch(heardEpoch, lastEpoch) }))
    const { tickets } = node.durable.state
    const known = tickets.find((each) => each.ticket === ticket)
    // Otherwise the epoch is stored, unless it is known already.
    if (node.tickets.has(ticket) || lastEpoch <= (known?.epoch ?? 0)) continue
    const others = tickets.filter((each) => each !== known)
    persist(step, { tickets: [...others, withHighest(ticket, known, { epoch: lastEpoch })] })
  }
}
