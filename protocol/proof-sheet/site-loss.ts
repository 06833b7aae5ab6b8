/**
 * The outcome, by the configuration alone, when a service with replicas loses its primary's site (SPEC RS27).
 * `core/service/replicas/site-loss.ts` adds a node's runtime state.
 */
import type { ClusterConfig, ServiceConfig } from "../configuration/cluster.ts"
import { ticketVoters } from "../configuration/votes.ts"
import type { SiteId } from "../units.ts"

/** Why no other site takes over automatically, even if all nodes are healthy. */
export type SiteLossLimit = "one-site" | "asynchronous" | "two-voters" | "needs-confirmation"

export const limitTexts: Readonly<Record<SiteLossLimit, string>> = {
  "one-site": "the service has nodes at one site only",
  asynchronous: "replicas at other sites are asynchronous, so a takeover there needs accept-loss",
  "two-voters": "its ticket has only two voters, and one of them is not a majority",
  "needs-confirmation": "an operator has to confirm that the primary has stopped",
}

export function siteLossLimit(config: ClusterConfig, service: ServiceConfig): SiteLossLimit | undefined {
  if (sitesWithNodes(config, service).length < 2) return "one-site"
  if (ticketVoters(config, service.ticket).length < 3) return "two-voters"
  if (service.otherSites === undefined) return "asynchronous"
  return service.proof.kind === "operator" ? "needs-confirmation" : undefined
}

/** The sites of its ticket at which the service has nodes, in order of preference. */
export function sitesWithNodes({ tickets, nodes }: ClusterConfig, service: ServiceConfig): readonly SiteId[] {
  const sites = tickets.find(({ name }) => name === service.ticket)?.sites ?? []
  return sites.filter((site) => nodes.some((node) => node.site === site && service.nodes.includes(node.id)))
}

/** False if the service has no replicas, or the file does not spread them and does not ask for that. */
export function concernsSites(config: ClusterConfig, service: ServiceConfig): boolean {
  if (service.replicas !== true) return false
  return service.otherSites !== undefined || sitesWithNodes(config, service).length > 1
}

/** A site claims and keeps the ticket for these services, also without the data of `service` (SPEC RS21). */
export function othersOnTicket({ services }: ClusterConfig, service: ServiceConfig): readonly string[] {
  return services
    .filter(({ name, ticket }) => ticket === service.ticket && name !== service.name)
    .map(({ name }) => name)
}
