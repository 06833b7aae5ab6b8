import { type Epoch, epoch, type Ticket } from "../../../protocol/units.ts"
import { persist } from "../step/step.ts"
import { maxEpoch, reportGivenAway, updateTicket } from "./site-vote.ts"
import type { TicketState, TicketsState, TicketsStep } from "./state.ts"
import { withHighest } from "./stored.ts"

/**
 * A live change removes the ticket. An epoch above all of its epochs is stored, because a ticket of this name
 * may come back (SPEC LC18).
 */
export function removeTicket(step: TicketsStep, state: TicketState): void {
  reportGivenAway(step, state)
  storeHigherEpoch(step, state)
}

/** All other sites of the ticket are destroyed. Services start at an epoch above theirs (SPEC LC21). */
export function continueAlone(step: TicketsStep, state: TicketState): void {
  const knownEpoch = storeHigherEpoch(step, state)
  updateTicket(step.node, state.ticket, () => ({ knownEpoch }))
}

/** Stores an epoch above all that are known of the ticket, if it had any, and returns it. */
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

export function noteRemovedTickets(
  step: TicketsStep,
  reported: ReturnType<typeof removedTickets> = [],
): void {
  const { node } = step
  for (const [ticket, at] of reported) {
    updateTicket(node, ticket, ({ heardEpoch }) => ({ heardEpoch: maxEpoch(heardEpoch, at) }))
    const { tickets } = node.durable.state
    const known = tickets.find((each) => each.ticket === ticket)
    if (node.tickets.has(ticket) || at <= (known?.epoch ?? 0)) continue
    const others = tickets.filter((each) => each !== known)
    persist(step, { tickets: [...others, withHighest(ticket, known, { epoch: at })] })
  }
}
