/** Fencing confirmations from operators and fence devices in this membership (SPEC S5). */
import type { Epoch, NodeId, Ticket } from "../../../protocol/units.ts"
import type { OrderedState, ServiceRecord } from "./state.ts"

/** Whether the node is confirmed not to be running the service. `ticket` is the ticket of the service. */
export function isConfirmedOff(
  { confirmations }: OrderedState,
  { assignment }: ServiceRecord,
  ticket: { readonly ticket: Ticket; readonly epoch: Epoch },
  suspect: NodeId,
): boolean {
  const needed = assignment?.owner === suspect ? assignment.incarnation : 0
  return confirmations.some(
    ({ node, incarnation, mandates }) =>
      node === suspect &&
      incarnation >= needed &&
      mandates.some((vouched) => vouched.ticket === ticket.ticket && vouched.epoch === ticket.epoch),
  )
}
