/** The coordinator cancels a ticket's move that would now be refused (SPEC M11.9). */

import type { Ticket } from "../../../../protocol/units.ts"
import { beginAct, endAct } from "../../quorum/view.ts"
import { report } from "../../step/notices.ts"
import { orderedMove } from "../../ticket/in-sync-sites.ts"
import { holdsTicket } from "../../ticket/votes.ts"
import { lostByMove, maintenanceObstacle } from "../plan/targets.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { orderOwnCommand } from "./fencing.ts"

const cancelling = (ticket: Ticket): string => `cancel-move:${ticket}`

export function cancelMoves(step: ServiceStep): void {
  const { node, now } = step
  for (const { ticket } of node.ordered.moves) {
    const to = orderedMove(node, ticket)
    const state = node.tickets.get(ticket)
    if (to === undefined || state === undefined || !holdsTicket(node, state, now)) continue
    if (node.view?.underWay.has(`release:${ticket}:${state.epoch}`)) continue
    const obstacle = maintenanceObstacle(node, ticket) ?? lostByMove(node, ticket, to, now)
    if (obstacle === undefined || !beginAct(node, cancelling(ticket))) continue
    report(step, "ticket-move-cancelled", ticket, obstacle)
    // Agents of every version take a move to their own site as the end of the move.
    orderOwnCommand(step, { kind: "ticket-move", ticket, to: node.self.site })
  }
}

export function isBeingCancelled({ view }: ServiceState, ticket: Ticket): boolean {
  return view?.underWay.has(cancelling(ticket)) === true
}

export function endCancelling(node: ServiceState, ticket: Ticket): void {
  endAct(node, cancelling(ticket))
}
