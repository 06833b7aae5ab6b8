/**
 * Services whose definition was edited in the file (SPEC S27). Nodes with the old file would take such a
 * service over on the old terms, so it starts on the new terms only when all sites have them.
 */
import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { type Epoch, epoch, type Ticket } from "../../../protocol/units.ts"
import { noSet, ticketEpochOf } from "../replicated/in-sync.ts"
import { markOf } from "../ring/marks.ts"
import type { ServiceTerms } from "../step/service-terms.ts"
import { lacksData, newestSet } from "./in-sync-sites.ts"
import type { TicketState, TicketsState } from "./state.ts"

export function oldTermsOf(
  { configuration }: TicketsState,
  { name }: Pick<ServiceConfig, "name">,
): ServiceTerms | undefined {
  return configuration.formerTerms.find(({ service }) => service === name)
}

/** Whether some site may still use an old file. */
export function isTermsOpen(node: TicketsState, service: ServiceConfig): boolean {
  const previous = oldTermsOf(node, service)
  if (previous === undefined) return false
  if (!node.configuration.isAgreed) return true
  const { checksum } = markOf(node)
  const own = node.config.tickets.find(({ name }) => name === service.ticket)?.sites ?? []
  return [...own, ...previous.sites].some(
    (site) => site !== node.self.site && node.sites.get(site)?.agreedOn !== checksum,
  )
}

/**
 * The highest epoch that a new claim has to exceed. A service that was on another ticket ran at that ticket's
 * epochs, and its epoch must not decrease (SPEC I3).
 */
export function highestEpoch(node: TicketsState, { ticket, heardEpoch }: TicketState): Epoch {
  const services = node.config.services.filter((service) => service.ticket === ticket)
  const previous = services.flatMap((service) => oldTermsOf(node, service)?.tickets ?? [])
  // A voter that lost its state could grant the epoch of a set a second time (SPEC RS26).
  const ofSets = services.map((service) => ticketEpochOf(newestSet(node, service)?.number ?? noSet))
  return epoch(
    Math.max(heardEpoch, ...ofSets, ...previous.map((name) => node.tickets.get(name)?.heardEpoch ?? 0)),
  )
}

/** Whether the site could start no service of the ticket, so that it leaves the ticket to others. */
export function cannotRunServices(node: TicketsState, ticket: Ticket): boolean {
  const services = node.config.services.filter((service) => service.ticket === ticket)
  const isAssigned = ({ name }: ServiceConfig) =>
    node.ordered.services.some(
      ({ service, assignment: each }) =>
        service === name &&
        each !== undefined &&
        node.view?.incarnations.get(each.owner) === each.incarnation,
    )
  const isUnable = (each: ServiceConfig) => isTermsOpen(node, each) || lacksData(node, each)
  return services.length > 0 && services.every((each) => isUnable(each) && !isAssigned(each))
}
