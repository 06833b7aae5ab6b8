/** Moves a ticket whose services no client reaches here to a site that is ready (SPEC PT14). */
import type { Instant, SiteId } from "../../../../protocol/units.ts"
import { beginAct, endAct } from "../../quorum/view.ts"
import { orderedMove } from "../../ticket/in-sync-sites.ts"
import { takeoverAt } from "../../ticket/reports/standby-reports.ts"
import { otherSitesOf } from "../../ticket/set-voters.ts"
import type { TicketState } from "../../ticket/state.ts"
import { holdsTicket } from "../../ticket/votes.ts"
import { maintenanceObstacle, obstacleAtSite } from "../plan/targets.ts"
import { mayHaveFaults } from "../pointers/reach.ts"
import { mayFollow } from "../replicas/candidates.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { candidacyOf } from "./candidates.ts"
import { orderOwnCommand } from "./fencing.ts"
import { isOwnerGivenUp, mustLeaveForClients } from "./unreachable-owner.ts"

export function moveToClients(step: ServiceStep): void {
  const { node, now } = step
  if (node.sites.size === 0 || !mayHaveFaults(node)) return
  for (const [ticket, state] of node.tickets) {
    const to = betterSite(node, state, now)
    const act = `move-to-clients:${ticket}`
    if (to !== undefined && beginAct(node, act)) orderOwnCommand(step, { kind: "ticket-move", ticket, to })
    if (to === undefined && node.view?.underWay.has(act)) endAct(node, act)
  }
}

function betterSite(node: ServiceState, state: TicketState, now: Instant): SiteId | undefined {
  const { ticket, epoch, releasedEpoch } = state
  // No condition is being timed, which is the usual case.
  if (node.view?.since.size === 0 || !holdsTicket(node, state, now)) return undefined
  // The ticket was handed to this site, perhaps by an operator who insisted. So it never goes back and forth.
  if (releasedEpoch > 0 && releasedEpoch >= epoch - 1) return undefined
  if (node.forced ?? orderedMove(node, ticket) ?? maintenanceObstacle(node, ticket)) return undefined
  const services = node.config.services.filter((service) => service.ticket === ticket)
  const wanted = services
    .flatMap(({ name }) => candidacyOf(node, name, now) ?? [])
    .filter(({ record }) => record.wanted === "running")
  const isInVain = wanted.every(
    (placed) => isOwnerGivenUp(node, placed) && !mustLeaveForClients(node, placed),
  )
  if (wanted.length === 0 || !isInVain) return undefined
  return otherSitesOf(node, ticket).find(
    (site) =>
      wanted.every(({ service }) => takeoverAt(node, service, site).readiness === "ready") &&
      services.every((service) => mayFollow(node, service, site)) &&
      obstacleAtSite(node, ticket, site, now) === undefined,
  )
}
