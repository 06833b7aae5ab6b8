/**
 * What other sites say about whether they could take services over (SPEC S31).
 *
 * Each site works out where it would run each service if it got the ticket (the right to run them, as in
 * Booth), and sends the result with its heartbeats. Operators thus see a broken standby before they need it.
 * The reports also steer tickets: a site that could run nothing lets the others claim first.
 *
 * They are advice, and give no right. A ticket still needs a majority of votes, so a wrong report can delay a
 * takeover or send the ticket to a site that cannot use it, but makes no second holder. A report is used only
 * while its site is heard, and a missing one means "unknown", never "ready".
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { NodeId, SiteId, Ticket } from "../../../../protocol/units.ts"
import type { SiteMessage } from "../../link/site-messages.ts"
import {
  isUnreachable,
  type StandbyReport,
  staysDown,
  type Takeover,
  type WitnessPath,
} from "../../link/standby-report.ts"
import { markOf } from "../../ring/marks.ts"
import { isHeard, siteOf } from "../in-sync-sites.ts"
import type { TicketsState } from "../state.ts"

/**
 * Reads the report in a heartbeat. It names services by their positions in the configuration. In another
 * configuration those may mean other services, so that part is then ignored.
 */
export function standbyIn(
  node: TicketsState,
  { standby, checksum }: SiteMessage & { readonly kind: "heartbeat" },
): StandbyReport | undefined {
  // Agents of older releases send no report.
  if (!Array.isArray(standby?.services)) return undefined
  const entries = checksum === markOf(node).checksum ? standby.services : []
  const services = node.config.services.flatMap(({ name }, position) => {
    const entry = entries.find(({ of }) => of.includes(position))
    if (entry === undefined) return []
    const { of: _, ...takeover } = entry
    return [[name, takeover] as const]
  })
  const { witness, cannotStore } = standby
  const recordLost = Array.isArray(standby.recordLost) ? standby.recordLost : undefined
  return { services: new Map(services), witness, cannotStore, recordLost }
}

function reportOf(node: TicketsState, site: SiteId): StandbyReport | undefined {
  return isHeard(node, site) ? node.sites.get(site)?.standby : undefined
}

/** Unknown if the site is silent, has older agents or another configuration, or has not answered yet. */
export function takeoverAt(node: TicketsState, { name, nodes }: ServiceConfig, site: SiteId): Takeover {
  if (!nodes.some((id) => siteOf(node, id) === site))
    return { readiness: "not-ready", cause: "placement-rule", reason: `no node of ${site} may run it` }
  const reason = `site ${site} has not confirmed that it could run ${name}`
  return reportOf(node, site)?.services.get(name) ?? { readiness: "unknown", reason }
}

/** A node of that site that cannot write its state file, and so holds up the site's decisions. */
export function unableToStoreAt(node: TicketsState, site: SiteId): string | undefined {
  return reportOf(node, site)?.cannotStore
}

/** The members of that site that have just joined or lost their record (SPEC V12). */
export function recordLostAt(node: TicketsState, site: SiteId): readonly NodeId[] {
  return reportOf(node, site)?.recordLost ?? []
}

/** Whether that site reaches the witness, whose vote it may need to take over. */
export function witnessPathAt(node: TicketsState, site: SiteId): WitnessPath {
  const reason = `site ${site} has not confirmed that it reaches the witness`
  return reportOf(node, site)?.witness ?? { state: "unknown", reason }
}

/** What another site reports about the ticket's services. */
export function takeoversOfTicket(node: TicketsState, ticket: Ticket, site: SiteId): readonly Takeover[] {
  return node.config.services.flatMap((each) => (each.ticket === ticket ? takeoverAt(node, each, site) : []))
}

/**
 * Whether a site lets the others claim the ticket first (SPEC S31.4). It does if it would start none of the
 * ticket's services, and another site would try to run one. It also does if clients could not reach one of
 * its services, and another site would serve more of them (SPEC PT11). `others` has one list for each site.
 */
export function claimsLast(own: readonly Takeover[], others: readonly (readonly Takeover[])[]): boolean {
  const served = (site: readonly Takeover[]) =>
    site.filter((takeover) => takeover.readiness !== "not-ready" && takeover.node !== undefined).length
  if (own.every(staysDown)) return others.some((site) => served(site) > 0 || site.some(isUnreachable))
  return own.some(isUnreachable) && others.some((site) => served(site) > served(own))
}

/** The site that would claim a vacant ticket first. `sites` is in the ticket's order of preference. */
export function firstClaimant(
  sites: readonly SiteId[],
  takeoversAt: (site: SiteId) => readonly Takeover[],
): SiteId | undefined {
  const all = sites.map(takeoversAt)
  return sites[all.findIndex((own) => !claimsLast(own, all))]
}
