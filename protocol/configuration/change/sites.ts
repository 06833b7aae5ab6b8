/**
 * The effect of a live change on sites and tickets (SPEC LC18, LC19). Two majorities of a ticket's voters
 * always share a voter, but only as long as all sites agree on the voters. So a ticket whose sites change is
 * removed first, with its services, and added again once no site knows the old one.
 *
 * Destroyed sites may be removed from a ticket in one step, because they no longer vote (SPEC LC21).
 */
import type { SiteId, Ticket } from "../../units.ts"
import type { ClusterConfig, TicketConfig } from "../cluster.ts"
import type { Difference } from "./compare.ts"

/**
 * Tickets that are in both configurations but with different sites. The order of sites is ignored, and so is
 * a site that is missing because it was destroyed.
 */
export function ticketsWithOtherSites(
  from: ClusterConfig,
  to: ClusterConfig,
  destroyed: readonly SiteId[],
): readonly Ticket[] {
  const changed = from.tickets.filter(({ name, sites }) => {
    const next = ticketOf(to, name)?.sites
    if (next === undefined) return false
    const lost = sites.filter((site) => !next.includes(site))
    return next.some((site) => !sites.includes(site)) || lost.some((site) => !destroyed.includes(site))
  })
  return changed.map(({ name }) => name)
}

/** Whether every site has to be known to have the current configuration before the change (SPEC LC18). */
export function needsAllSites(
  from: ClusterConfig,
  to: ClusterConfig,
  differences: readonly Difference[],
): boolean {
  const changesVoters = differences.some(
    ({ table, kind }) => (table === "site" && kind !== "changed") || (table === "ticket" && kind === "added"),
  )
  const comesOrGoes = (from.witness === undefined) !== (to.witness === undefined)
  const isOther = changesVoters || comesOrGoes
  return from.sites.length > 1 && (isOther || ticketsWithOtherSites(from, to, []).length > 0)
}

export function ticketRefusals(
  from: ClusterConfig,
  to: ClusterConfig,
  destroyed: readonly SiteId[],
): readonly string[] {
  return ticketsWithOtherSites(from, to, destroyed).map(
    (ticket) =>
      `the sites of ticket ${ticket} change: first apply a version without the ticket and its services, and then this file [LC18]`,
  )
}

/** Sites that are removed from the cluster, with all their nodes. */
export function sitesGone(from: ClusterConfig, to: ClusterConfig): readonly SiteId[] {
  return from.sites.map(({ name }) => name).filter((name) => !to.sites.some((site) => site.name === name))
}

function ticketOf({ tickets }: ClusterConfig, name: Ticket): TicketConfig | undefined {
  return tickets.find((ticket) => ticket.name === name)
}
