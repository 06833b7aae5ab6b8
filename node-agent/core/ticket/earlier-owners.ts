/** Which nodes of other sites may still run a service, and what fences them (SPEC S2). */

import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { after, type Millis, millis, type NodeId } from "../../../protocol/units.ts"
import { ticketEpochIn } from "../replicated/activation-epoch.ts"
import { isConfirmedOff } from "../replicated/confirmations.ts"
import type { ServiceRecord } from "../replicated/state.ts"
import { markOf } from "../ring/marks.ts"
import { fencedAfter, formerWait } from "../step/service-terms.ts"
import { oldTermsOf } from "./edited-services.ts"
import { isPresentElsewhere, siteOf } from "./in-sync-sites.ts"
import type { TicketState, TicketsState } from "./state.ts"
import { needsTicket } from "./votes.ts"

interface HeldService {
  readonly service: ServiceConfig
  readonly record: ServiceRecord
  readonly ticket: TicketState
}

/** Whether this site holds the ticket, and could start the service without fencing a node of another site. */
export function areOtherSitesFenced(node: TicketsState, held: HeldService): boolean {
  const { service, ticket } = held
  if (ticket.gainedAt === undefined || oldTermsOf(node, service) !== undefined) return false
  if ([...node.sites.values()].some(({ silent, active }) => !silent && active.has(service.name))) return false
  const suspects = remoteSuspects(node, held)
  if (suspects.length === 0) return true
  const margin = marginOf(node, service, suspects)
  return margin === undefined
    ? unconfirmed(node, held, suspects).length === 0
    : after(ticket.gainedAt, margin) <= node.steppedAt
}

/** The suspects whose stop is confirmed by neither an operator, a fence device nor their site. */
export function unconfirmed(
  node: TicketsState,
  { service, record, ticket }: HeldService,
  suspects: readonly NodeId[],
): readonly NodeId[] {
  return suspects.filter(
    (id) => !isConfirmedOff(node.ordered, record, ticket, id) && !isCleared(node, service, ticket, id),
  )
}

/**
 * Time from the expiry of the rights until the suspects are fenced, under old configuration files as well
 * (SPEC S27). Undefined if waiting does not fence them.
 */
export function marginOf(
  node: TicketsState,
  service: ServiceConfig,
  suspects: readonly NodeId[],
): Millis | undefined {
  const own = fencedAfter(node.config, service, suspects)
  const previous = oldTermsOf(node, service)
  if (own === undefined || previous === undefined) return own
  return previous.fencedAfter === null
    ? undefined
    : millis(Math.max(own, formerWait(node.config, service, previous.fencedAfter)))
}

/** Nodes that may run the service, under old configuration files as well. */
export function ableNodes(node: TicketsState, service: ServiceConfig): readonly NodeId[] {
  return [...new Set([...service.nodes, ...(oldTermsOf(node, service)?.nodes ?? [])])]
}

/**
 * Every node of the other sites, because the ticket may have come from there.
 *
 * There is none if the ticket was released with all owners stopped, or if the service was assigned here since
 * this site gained the ticket, because that assignment needed fencing.
 */
export function remoteSuspects(
  node: TicketsState,
  { service, record, ticket }: HeldService,
): readonly NodeId[] {
  const ownBefore = record.assignment !== undefined && ticketEpochIn(record.assignment.epoch) === ticket.epoch
  const proven = ownBefore || ticket.proven.includes(service.name)
  const released = ticket.releasedEpoch >= ticket.epoch - 1
  // An old file may have put the service on another ticket, or on a ticket with more sites.
  const isEdited = oldTermsOf(node, service) !== undefined
  if (!isEdited && (!needsTicket(node, service.ticket) || proven || released)) return []
  return ableNodes(node, service).filter((id) => siteOf(node, id) !== node.self.site)
}

/** Whether the node's site reports the service as stopped for as long as this epoch lasts (SPEC S2.6). */
export function isCleared(
  node: TicketsState,
  service: ServiceConfig,
  ticket: TicketState,
  id: NodeId,
): boolean {
  const site = node.sites.get(siteOf(node, id) ?? node.self.site)
  // The report must be from since the site was last silent, and about the present definition.
  if (site?.reported !== true || site.agreedOn !== markOf(node).checksum) return false
  if (!isPresentElsewhere(node, id) || oldTermsOf(node, service) !== undefined) return false
  return (site.cleared?.get(service.name) ?? -1) >= ticket.epoch
}
