/** The coordinator cancels a move that would now be refused, or waits in vain (SPEC M11.9, RS21.1). */

import type { Instant, Ticket } from "../../../../protocol/units.ts"
import { beginAct, endAct } from "../../quorum/view.ts"
import { report } from "../../step/notices.ts"
import { orderedMove } from "../../ticket/in-sync-sites.ts"
import { holdsTicket } from "../../ticket/votes.ts"
import { lostByMove, maintenanceObstacle } from "../plan/targets.ts"
import { awaitedReplicaSite, awaitsReplica } from "../replicas/moves.ts"
import { hasLasted } from "../since.ts"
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
    const obstacle =
      maintenanceObstacle(node, ticket) ?? lostByMove(node, ticket, to, now) ?? lateReplica(node, ticket, now)
    if (obstacle === undefined || !beginAct(node, cancelling(ticket))) continue
    report(step, "ticket-move-cancelled", ticket, obstacle)
    // Agents of every version take a move to their own site as the end of the move.
    orderOwnCommand(step, { kind: "ticket-move", ticket, to: node.self.site })
  }
}

function lateReplica(node: ServiceState, ticket: Ticket, now: Instant): string | undefined {
  for (const service of node.config.services.filter((each) => each.ticket === ticket)) {
    const site = awaitedReplicaSite(node, service)
    const wait = awaitsReplica(service)
    if (site !== undefined && hasLasted(node, wait, now))
      return `no replica of ${service.name} at ${site} has caught up within ${wait.wait / 1_000} s`
  }
  return undefined
}

export function isBeingCancelled({ view }: ServiceState, ticket: Ticket): boolean {
  return view?.underWay.has(cancelling(ticket)) === true
}

export function endCancelling(node: ServiceState, ticket: Ticket): void {
  endAct(node, cancelling(ticket))
}
