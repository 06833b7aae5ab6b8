/**
 * Whose report about an in-sync set can be trusted (SPEC RS26, RS29).
 *
 * An "in-sync set" lists the nodes that have every acknowledged write of a service, and only such a node may
 * be promoted. A node of another site leaves the set only when a majority of the ticket's voters (its sites
 * and the witness) has stored the change. With its vote, each voter reports the newest set that it has
 * stored, so a new holder of the ticket learns of that change from a voter that both majorities share
 * (`set-reports.ts`).
 *
 * That argument fails if a voter is new or has lost its state, because it would seem to say that nothing
 * happened. So each set names the ticket and the voters under which it was made, and a voter's report is
 * valid only if the set that it has stored names the current ones (`isAtVoters`). A voter with an empty disk
 * thus counts as missing, which can delay a promotion but not allow a wrong one. It stores such a set again
 * only after hearing from a holder that had made sure that no newer set exists (`mayStore` in
 * `set-reports.ts`). A voter that is restored from a backup unnoticed does break the argument (SPEC RS26.6).
 *
 * The newest set itself may not name the current voters: it is a service's first set, an older agent made it,
 * or the voters have changed. A site may replace such a set without telling a majority. So a new holder then
 * ignores the reports, and waits to hear from each site that may have made a later set.
 *
 * The witness stores its sets in the "memo" of the ticket, which may be left over from an earlier cluster of
 * the same name. So the first set that names the voters also chooses a "lineage", an id that later sets
 * inherit. A set in the memo is ignored if the sites' newest set has another lineage.
 *
 * In what a site reports about a service, `counts` says whether its set report is valid. Older agents, which
 * send no set reports, omit it.
 */

import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { isWitnessVoter, ticketVoters } from "../../../protocol/configuration/votes.ts"
import type { ServiceName, SiteId, Ticket } from "../../../protocol/units.ts"
import { compareSetNumbers, withSets } from "../replicated/in-sync.ts"
import type { InSyncSet } from "../step/replica.ts"
import type { TicketsState } from "./state.ts"
import { needsTicket, witnessVoter } from "./votes.ts"

type Configured = Pick<TicketsState, "config">

/** The set that this site's members have agreed on and stored. */
export function storedSet({ ordered }: TicketsState, name: ServiceName): InSyncSet | undefined {
  return ordered.inSync?.find(({ service }) => service === name)
}

export function replicatedOn({ config }: Configured, ticket: Ticket): readonly ServiceConfig[] {
  return config.services.filter((service) => service.ticket === ticket && service.replicas === true)
}

export function otherSitesOf({ config, self }: TicketsState, ticket: Ticket): readonly SiteId[] {
  const sites = config.tickets.find(({ name }) => name === ticket)?.sites ?? []
  return sites.filter((site) => site !== self.site)
}

/** How a set names a ticket and its voters, for example `data:@witness,north,south`. */
function votersOf({ config }: Configured, ticket: Ticket): string {
  const names = ticketVoters(config, ticket).map((each) => (each.kind === "site" ? each.site : witnessVoter))
  return `${ticket}:${names.sort().join(",")}`
}

/** Whether the set names the current voters of its service's ticket. */
export function isAtVoters(node: Configured, set: InSyncSet | undefined): boolean {
  if (set?.voters === undefined) return false
  const service = node.config.services.find(({ name }) => name === set.service)
  return service !== undefined && set.voters === votersOf(node, service.ticket)
}

/**
 * Whether a set in the memo has the lineage of the sites' newest set. If no site is known to have a set, the
 * memo's is the only evidence of where the data is, so it passes. `newestSet` in `in-sync-sites.ts` ignores
 * it once every site has said that it has none (SPEC RS25.3).
 */
export function isOfLineage(node: TicketsState, written: InSyncSet): boolean {
  const reported = newestReported(node, written.service)
  return reported === undefined || reported.lineage === written.lineage
}

/** Whether a set in the ticket's memo is a valid report of the witness. */
export function isValidInMemo(node: TicketsState, written: InSyncSet): boolean {
  return isAtVoters(node, written) && isOfLineage(node, written)
}

/** A voter whose set report would not be valid now. It may well be reachable. */
export interface SilentVoter {
  /** The name of a site, or `witnessVoter`. */
  readonly voter: string
  /** It runs a version without set reports, lacks a valid set that other sites have, or has got none yet. */
  readonly reason: "older" | "lost-state" | "no-set"
}

/**
 * The voters that would give no valid set report, as far as this member knows. Being unreachable does not put
 * a voter on this list. The list is a forecast, and never stands in for a report. So a voter that is wrongly
 * left off can make a primary or a promotion wait, but cannot allow a wrong one.
 */
export function silentVoters(node: TicketsState, service: ServiceConfig): readonly SilentVoter[] {
  const state = node.tickets.get(service.ticket)
  if (state === undefined || !needsTicket(node, service.ticket)) return []
  const stored = storedSet(node, service.name)
  const others = otherSitesOf(node, service.ticket).map((voter) => {
    const reported = node.sites.get(voter)?.replicas.get(service.name)
    // A site that has reported nothing is assumed to be like this one.
    const counts = reported === undefined ? isAtVoters(node, stored) : reported.counts === true
    return { voter, counts, isOlder: reported !== undefined && reported.counts === undefined }
  })
  const own = { voter: node.self.site, counts: isAtVoters(node, stored), isOlder: state.hasOlderAgent }
  const sites = [own, ...others]
  // If some site has a valid set, a site without one has lost or missed it. Otherwise none was made yet.
  const isInUse = sites.some(({ counts }) => counts)
  const silentSites = sites.flatMap(({ voter, counts, isOlder }): readonly SilentVoter[] => {
    if (isOlder === true) return [{ voter, reason: "older" }]
    return counts ? [] : [{ voter, reason: isInUse ? "lost-state" : "no-set" }]
  })
  const reason = silenceOfWitness(node, service)
  return reason === undefined ? silentSites : [...silentSites, { voter: witnessVoter, reason }]
}

/**
 * Why the witness would give no valid report; undefined if it would, or is no voter. Only the holder's
 * coordinator tracks the memo. The other nodes rely on what that coordinator wrote into the set's field
 * `witness`. The memo is `older` if the witness's version keeps no sets.
 */
function silenceOfWitness(node: TicketsState, { name, ticket }: ServiceConfig): InSyncSet["witness"] {
  if (!isWitnessVoter(node.config, ticket)) return undefined
  const { memo, gainedAt } = node.tickets.get(ticket) ?? {}
  const set = storedSet(node, name)
  if (memo === undefined || gainedAt === undefined || node.view?.coordinator !== node.self.id)
    return set?.witness ?? (isAtVoters(node, set) ? undefined : "no-set")
  if (memo === "older") return memo
  return memo.sets.some((each) => each.service === name && isValidInMemo(node, each)) ? undefined : "no-set"
}

/** Whether a voter is known to run a version that keeps no sets for others (SPEC RS29). */
export function hasOlderVoter(node: TicketsState, service: ServiceConfig): boolean {
  return silentVoters(node, service).some(({ reason }) => reason === "older")
}

/**
 * Whether writes may begin to wait for nodes of other sites, which can then take over. The service must be
 * configured for that (`otherSites`), and the voters must be able to store the later removal of such a node
 * (SPEC RS27).
 */
export function mayWaitForOtherSites(node: TicketsState, service: ServiceConfig): boolean {
  if (service.otherSites === undefined) return false
  return isAtVoters(node, storedSet(node, service.name)) && !hasOlderVoter(node, service)
}

export type Rules = Pick<InSyncSet, "voters" | "lineage" | "witness">

/**
 * What the next set records about its voters. The caller decides whether it names them (`hasVoters`). A set
 * without voters records only whether the witness is too old to store sets.
 */
export function rulesOf(node: TicketsState, service: ServiceConfig, hasVoters: boolean): Rules {
  const witness = needsTicket(node, service.ticket) ? silenceOfWitness(node, service) : undefined
  if (!hasVoters) return witness === "older" ? { witness } : {}
  const before = storedSet(node, service.name)
  // The first set that names the voters begins a lineage, from the id of this start of the agent.
  const lineage = isAtVoters(node, before) ? before?.lineage : `${node.startId ?? 0}/${before?.number}`
  return { voters: votersOf(node, service.ticket), lineage, ...(witness && { witness }) }
}

/**
 * The sets that this site still has to store for services that were removed from the configuration. If the
 * site kept an outdated set that names voters, and the service came back with the same voters, the site would
 * give a valid report of that outdated set. So it stores the newest one that it hears of (SPEC RS26.5).
 */
export function newerOfRemoved(node: TicketsState): readonly InSyncSet[] {
  return (node.ordered.inSync ?? []).flatMap((set) => {
    if (set.voters === undefined || node.config.services.some(({ name }) => name === set.service)) return []
    const newest = newestReported(node, set.service)
    return newest !== undefined && compareSetNumbers(newest.number, set.number) > 0 ? [newest] : []
  })
}

/**
 * A site whose set names previous voters and has been replaced by a newer one. The voters may change only if
 * there is no such site, because its outdated set would be valid again if those voters returned (SPEC
 * RS26.5). Two kinds of site are skipped, because they give no set reports: those that an operator has
 * declared `destroyed`, and those with older agents.
 */
export function siteWithOutdatedSet(node: TicketsState, destroyed: readonly SiteId[]): SiteId | undefined {
  const isOutdated = (set: InSyncSet | undefined): boolean =>
    set?.voters !== undefined &&
    !isAtVoters(node, set) &&
    compareSetNumbers(set.number, newestReported(node, set.service)?.number ?? set.number) < 0
  if (node.ordered.inSync?.some(isOutdated)) return node.self.site
  return [...node.sites.values()].find(
    ({ site, replicas }) =>
      !destroyed.includes(site) &&
      [...replicas.values()].some(({ set, counts }) => counts !== undefined && isOutdated(set)),
  )?.site
}

/** The newest set that is stored here or that another site has reported. */
export function newestReported(node: TicketsState, name: ServiceName): InSyncSet | undefined {
  const reported = [...node.sites.values()].map(({ replicas }) => replicas.get(name)?.set)
  return withSets(node.ordered.inSync, reported)?.find(({ service }) => service === name)
}
