/**
 * Keeps a takeover safe while the configuration file is edited on one node after another (SPEC S27).
 *
 * The "terms" of a service are what other nodes rely on when they take it over: which nodes may run it, who
 * votes on its ticket, and how long to wait until a lost owner has certainly stopped. A node with the old
 * file would take the service over on the old terms, and might not wait long enough for an owner that uses
 * the new ones. So each node remembers the former terms, and an edited service starts only when all sites of
 * its old and its new ticket have the new file. Until then its terms are "open". Waiting too long only delays
 * the start.
 *
 * Two consequences for the ticket (the right of one site to run its services, as in Booth) are here too: a
 * service that changes tickets must not fall back to a lower epoch, and a site that could start nothing
 * should not keep the ticket from the others.
 */

import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { type Epoch, epoch, type Ticket } from "../../../protocol/units.ts"
import { noSet, ticketEpochOf } from "../replicated/in-sync.ts"
import { markOf } from "../ring/marks.ts"
import type { ServiceTerms } from "../step/service-terms.ts"
import { lacksData, newestSet } from "./in-sync-sites.ts"
import type { TicketState, TicketsState } from "./state.ts"

/** The service's terms under earlier files; undefined if none still apply. */
export function oldTermsOf(
  { configuration }: TicketsState,
  { name }: Pick<ServiceConfig, "name">,
): ServiceTerms | undefined {
  return configuration.formerTerms.find(({ service }) => service === name)
}

/** Whether some site may still use an old file. */
export function isTermsOpen(node: TicketsState, service: ServiceConfig): boolean {
  const previous = oldTermsOf(node, service)
  // The terms were not edited.
  if (previous === undefined) return false
  // Nodes of this very site may still act under an old file.
  if (!node.configuration.isAgreed) return true
  // Each other site must have reported that all its nodes use the file with this checksum.
  const { checksum } = markOf(node)
  const own = node.config.tickets.find(({ name }) => name === service.ticket)?.sites ?? []
  return [...own, ...previous.sites].some(
    (site) => site !== node.self.site && node.sites.get(site)?.agreedOn !== checksum,
  )
}

/**
 * The highest epoch that a new claim of the ticket has to exceed. Services use the epoch as their fencing
 * token, so it must not decrease for one that ran at the epochs of another ticket before (SPEC I3).
 */
export function highestEpoch(node: TicketsState, { ticket, heardEpoch }: TicketState): Epoch {
  const services = node.config.services.filter((service) => service.ticket === ticket)
  const previous = services.flatMap((service) => oldTermsOf(node, service)?.tickets ?? [])
  // Each in-sync set of replicas is numbered with the epoch at which it was made. A voter that lost its state
  // could grant that epoch a second time, so a claim must exceed it too (SPEC RS26).
  const ofSets = services.map((service) => ticketEpochOf(newestSet(node, service)?.number ?? noSet))
  return epoch(
    Math.max(heardEpoch, ...ofSets, ...previous.map((name) => node.tickets.get(name)?.heardEpoch ?? 0)),
  )
}

/**
 * Whether no service of the ticket is assigned here and none could start, because its terms are open or this
 * site lacks its data. The site then leaves the ticket to others.
 */
export function cannotRunServices(node: TicketsState, ticket: Ticket): boolean {
  const services = node.config.services.filter((service) => service.ticket === ticket)
  const isAssigned = ({ name }: ServiceConfig) =>
    node.ordered.services.some(
      ({ service, assignment }) =>
        service === name &&
        assignment !== undefined &&
        node.view?.incarnations.get(assignment.owner) === assignment.incarnation,
    )
  const isUnable = (each: ServiceConfig) => isTermsOpen(node, each) || lacksData(node, each)
  return services.length > 0 && services.every((each) => isUnable(each) && !isAssigned(each))
}
