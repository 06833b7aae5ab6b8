/** Copies at standby sites. The holder fences a node that such a site cannot do without (SPEC S39.5). */

import type { NodeId, ServiceName } from "../../../../protocol/units.ts"
import type { Stray } from "../../link/standby-report.ts"
import { isInMaintenance } from "../../replicated/apply.ts"
import { isPresentElsewhere, siteOf } from "../../ticket/in-sync-sites.ts"
import { fenceNodes, vouchedNow } from "../coordinator/fencing.ts"
import { keepsTicketsWithout } from "../coordinator/needed-voters.ts"
import { hasFailedStops, isRunning, strayOn } from "../coordinator/stuck.ts"
import { canBeSpared } from "../coordinator/unstoppable.ts"
import { hasOwnerElsewhere } from "../dual-active.ts"
import type { ServiceState, ServiceStep } from "../state.ts"

/** For the coordinator's heartbeat. */
export function indispensableStray(node: ServiceState): Stray | undefined {
  const { view, config } = node
  if (view === undefined || !hasFailedStops(node, node.steppedAt)) return undefined
  for (const service of config.services) {
    const member = strayOn(node, view, service)
    if (member !== undefined && hasOwnerElsewhere(node, service) && !canBeSpared(node, view, member, service))
      return { service: service.name, node: member, incarnation: view.incarnations.get(member) ?? 0 }
  }
  return undefined
}

/** Called in each step of a coordinator with quorum. */
export function fenceStrayElsewhere(step: ServiceStep): void {
  const { node, now } = step
  for (const { site, silent, stray } of node.sites.values()) {
    // A report about an earlier start must not power off a node that has rebooted.
    if (stray === undefined || silent || vouchedNow(node, stray.node).incarnation > stray.incarnation)
      continue
    // One site at a time, because each takes its votes with it.
    if (runsHere(node, stray.service) && keepsTicketsWithout(node, [site], now))
      return fenceNodes(step, [stray.node])
  }
}

function runsHere({ config, view, ordered }: ServiceState, name: ServiceName): boolean {
  const service = config.services.find((each) => each.name === name)
  return (
    service !== undefined && view !== undefined && isRunning(view, service) && !isInMaintenance(ordered, name)
  )
}

/** A service whose ticket is here, and which the site of a live node still reports as active (SPEC O3). */
export function activeAtSiteOf(node: ServiceState, id: NodeId): ServiceName | undefined {
  if (!isPresentElsewhere(node, id)) return undefined
  const site = node.sites.get(siteOf(node, id) ?? node.self.site)
  return node.config.services.find(
    ({ name, nodes, ticket }) =>
      nodes.includes(id) && site?.active.has(name) && node.tickets.get(ticket)?.gainedAt !== undefined,
  )?.name
}
