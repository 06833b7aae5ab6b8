/** A site that cannot store an assignment leaves the ticket to another one (SPEC D9). Only policy. */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { gradeOf } from "../../../../protocol/proof-sheet/grade.ts"
import type { Instant, NodeId, SiteId, Ticket } from "../../../../protocol/units.ts"
import { staysDown } from "../../link/standby-report.ts"
import { hasDataAt, isHeard } from "../../ticket/in-sync-sites.ts"
import { unableToStore } from "../../ticket/reports/disks.ts"
import { takeoverAt, witnessPathAt } from "../../ticket/reports/standby-reports.ts"
import { otherSitesOf } from "../../ticket/set-voters.ts"
import type { TicketState } from "../../ticket/state.ts"
import type { ServiceState } from "../state.ts"
import { maintenanceObstacle } from "./targets.ts"

/** Coordinator. A disk that hangs shows first in the site's own vote, which waits behind the assignment. */
export function yieldsForDisk(node: ServiceState, { ticket, votes }: TicketState, now: Instant): boolean {
  const { view, config, self } = node
  if (view === undefined || view.assigning.size === 0) return false
  const own = votes.get(self.site)
  if (own !== undefined && own.until > now && unableToStore(node) === undefined) return false
  return config.services.some(
    (each) => each.ticket === ticket && view.assigning.has(each.name) && hasRelief(node, each, view.members),
  )
}

/** Whether another site may run the service, and is ready for all of its ticket that run on `members`. */
export function hasRelief(node: ServiceState, stuck: ServiceConfig, members: readonly NodeId[]): boolean {
  if (maintenanceObstacle(node, stuck.ticket) !== undefined) return false
  const running = runningOn(node, stuck.ticket, members).filter(({ name }) => name !== stuck.name)
  if (running.some((each) => gradeOf(node.config, each).word === "operator-only")) return false
  const readiness = (service: ServiceConfig, site: SiteId) =>
    hasDataAt(node, service, site) ? takeoverAt(node, service, site).readiness : "not-ready"
  return otherSitesOf(node, stuck.ticket).some(
    (site) =>
      isHeard(node, site) &&
      witnessPathAt(node, site).state !== "failing" &&
      hasDataAt(node, stuck, site) &&
      !staysDown(takeoverAt(node, stuck, site)) &&
      running.every((each) => readiness(each, site) === "ready"),
  )
}

function runningOn(
  { config, ordered }: ServiceState,
  ticket: Ticket,
  members: readonly NodeId[],
): readonly ServiceConfig[] {
  return config.services.filter((each) => {
    const { assignment } = ordered.services.find(({ service }) => service === each.name) ?? {}
    return each.ticket === ticket && assignment?.revoked === false && members.includes(assignment.owner)
  })
}
