/**
 * Keeps a takeover safe while the configuration file is edited on one node after another (SPEC S27).
 *
 * The *terms* of a service are what other nodes rely on when they take it over: which nodes may run it, who
 * votes on its ticket (the right of one site to run it, as in Booth), and how long to wait until a lost owner
 * has certainly stopped. An edit of the terms brings two dangers:
 *
 * - A node with the old file might not wait long enough for an owner that uses the new terms. So an edited
 *   service is not assigned until all sites of its old and its new ticket have the new file. Until then its
 *   terms are *open*. Open terms delay a start, and are no reason to stop a running service.
 * - A node with the new file might not wait long enough for an owner that still uses the old terms. So each
 *   node stores the former terms, and a takeover fences every absent node that may run the service under
 *   either terms, with the longer wait (`service/coordinator/placement.ts`).
 *
 * A node drops the former terms when its membership next assigns the service (`configuration/spread.ts`).
 * Both dangers are over by then, because that assignment had to wait for the new file and for the fencing.
 *
 * This file also decides which epoch a new claim of a ticket must exceed, and whether a site that could start
 * nothing leaves the ticket to others. Epochs number the claims, like terms in Raft.
 */

import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { type Epoch, epoch, type Ticket } from "../../../protocol/units.ts"
import { noSet, ticketEpochOf } from "../replicated/in-sync.ts"
import { markOf } from "../ring/marks.ts"
import type { ServiceTerms } from "../step/service-terms.ts"
import { lacksData, newestSet } from "./in-sync-sites.ts"
import type { TicketState, TicketsState } from "./state.ts"

/** The service's former terms, merged into the strictest. Undefined if there are none. */
export function oldTermsOf(
  { configuration }: TicketsState,
  { name }: Pick<ServiceConfig, "name">,
): ServiceTerms | undefined {
  return configuration.formerTerms.find(({ service }) => service === name)
}

/** Whether the service must not start yet, because some site may still take it over on its former terms. */
export function isTermsOpen(node: TicketsState, service: ServiceConfig): boolean {
  const previous = oldTermsOf(node, service)
  // The terms were not edited, or the service has been assigned since.
  if (previous === undefined) return false
  // A site has "agreed" on a file once one of its memberships had only that file, and enough nodes that no
  // other membership can act under an old one (SPEC S27.3). This site has not got that far.
  if (!node.configuration.isAgreed) return true
  // Each other site must have reported in a heartbeat that it has agreed on the same file as this node's.
  const { checksum } = markOf(node)
  const own = node.config.tickets.find(({ name }) => name === service.ticket)?.sites ?? []
  return [...own, ...previous.sites].some(
    (site) => site !== node.self.site && node.sites.get(site)?.agreedOn !== checksum,
  )
}

/**
 * The highest epoch that a new claim of the ticket has to exceed. Services use the epoch as their fencing
 * token, so it should not decrease for a service that had another ticket before (SPEC I3). `heardEpoch` is
 * the highest epoch of a ticket that this node has heard of.
 *
 * A service can still get a lower epoch in two cases: its former ticket is no longer in the file and so
 * counts as 0, or the site already holds its new ticket and makes no new claim. That cannot give it two
 * owners, because the fencing of earlier owners does not depend on the token. But a resource that remembers
 * the highest token rejects the new owner until an operator resets that resource.
 */
export function highestEpoch(node: TicketsState, { ticket, heardEpoch }: TicketState): Epoch {
  const services = node.config.services.filter((service) => service.ticket === ticket)
  const previous = services.flatMap((service) => oldTermsOf(node, service)?.tickets ?? [])
  // An in-sync set lists the replicas that have every acknowledged write, and is numbered with the epoch at
  // which it was made. A voter that lost its state could grant that epoch a second time, so a claim must
  // exceed that epoch too (SPEC RS26).
  const ofSets = services.map((service) => ticketEpochOf(newestSet(node, service)?.number ?? noSet))
  return epoch(
    Math.max(heardEpoch, ...ofSets, ...previous.map((name) => node.tickets.get(name)?.heardEpoch ?? 0)),
  )
}

/**
 * Whether no service of the ticket is assigned here and none could start, because its terms are open or this
 * site has no in-sync replica of it. The site then neither claims nor renews the ticket, so that another site
 * can get it. This is only policy: that site still needs the votes and the fencing of any takeover.
 */
export function cannotRunServices(node: TicketsState, ticket: Ticket): boolean {
  const services = node.config.services.filter((service) => service.ticket === ticket)
  // An assignment counts only while its owner is a member and has not restarted its agent since.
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
