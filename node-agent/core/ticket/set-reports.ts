/**
 * Decides when a site that has gained a ticket may promote a replica, and when a primary may stop waiting for
 * a replica of another site (SPEC RS19, RS23 to RS26).
 *
 * An "in-sync set" lists the nodes that have every acknowledged write of a service, and only such a node may
 * be promoted. The site that holds the ticket changes the set, and the other sites store copies. Each new set
 * has a higher number, which begins with the ticket's epoch (like a Raft term). The danger is a stale copy:
 * the old holder drops this site's replica and goes on writing, and this site later promotes that replica.
 *
 * The ticket's voters (its sites and the witness) prevent that. With each vote, a voter names the number of
 * the newest set that it has stored. That is its "set report", and a holder uses only reports given at its
 * own epoch. The sets themselves travel in the sites' heartbeats and the witness's replies.
 * 1. The holder drops a node of another site in two steps. A first set lists the node as "leaving": it may
 *    not be promoted, but the primary still waits for it. The primary stops waiting only after a majority of
 *    the voters has reported that set (`isStoredByVoters`).
 * 2. A new holder promotes nothing until enough voters to overlap every majority have reported no set newer
 *    than the one it knows (`sitesToAsk`). It is then "certain".
 *
 * Some voter is in both groups. It gave the old holder its report first, because a voter that has voted at
 * the new epoch gives no report at a lower one. A voter never replaces its set with an older one. So the new
 * holder knows the set of step 1 or a later one, and does not promote the dropped node.
 *
 * That argument needs voters that remember. A voter that is new or has lost its state would seem to say that
 * nothing happened. So a set names the ticket's voters, and a report `counts` in step 2 only if the voter's
 * stored set names the current ones (`isAtVoters`). An empty site stores such a set only after some holder
 * was certain (`mayStore`). Until enough reports count, the new holder waits.
 *
 * The argument has these exceptions:
 * - An operator may accept the possible loss of writes, which makes the holder certain without reports.
 * - A voter that is restored from a backup unnoticed gives a stale report (SPEC RS26.6). A site that has lost
 *   its state can give one too, in a case that `mayStore` describes.
 * - "Older agents" run a release from before set reports. Their site's heartbeats stand in for its reports in
 *   both steps, as explained at those branches.
 * - A service's first set and the sets of older agents name no voters. For those, the new holder instead asks
 *   each site that may have made a later set, and trusts it to remember (`sitesWithUnknownSets`).
 *
 * In stored and sent names, a set report is a `word` and this site's own vote is its `pledge`. A `view` is a
 * membership, and its coordinator decides for the site, like Pacemaker's DC. `storedSet` is the set that this
 * site's members have stored, and `newestSet` also considers those that other sites and the witness have
 * shown. `gainedAt` is when the site's present, unbroken hold on the ticket began.
 */

import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { ticketMajority, ticketVoters } from "../../../protocol/configuration/votes.ts"
import {
  after,
  type Epoch,
  epoch,
  type ServiceName,
  type SiteId,
  type Ticket,
} from "../../../protocol/units.ts"
import { storesSetsAtVoters } from "../../../protocol/version.ts"
import type { SiteMessage } from "../link/site-messages.ts"
import { decidesAlone } from "../quorum/force-rules.ts"
import { compareSetNumbers, noSet, ticketEpochOf } from "../replicated/in-sync.ts"
import { ringVersion } from "../ring/token.ts"
import { isForcedSet } from "../step/force-state.ts"
import type { InSyncSet } from "../step/replica.ts"
import { withEntry } from "../step/step.ts"
import { newestSet, siteOf } from "./in-sync-sites.ts"
import { hasOlderVoter, isAtVoters, otherSitesOf, replicatedOn, storedSet } from "./set-voters.ts"
import { updateTicket } from "./site-vote.ts"
import type { SetReport, TicketState, TicketsState, TicketsStep } from "./state.ts"
import { holdsTicket, needsTicket } from "./votes.ts"

/**
 * Whether this site has made the set itself, and not below the ticket epoch that this node knows. A higher
 * epoch passes too, because this node may not have learnt the site's latest votes yet. So this does not show
 * that the site holds the ticket. A set's first node is its primary, whose site has made it.
 */
export function isOfThisGrant(node: TicketsState, state: TicketState, set: InSyncSet | undefined): boolean {
  if (set === undefined || ticketEpochOf(set.number) < state.epoch) return false
  return siteOf(node, set.nodes[0]) === node.self.site
}

export function reportsOn(
  { words = [], epoch: voteEpoch }: TicketState,
  name: ServiceName,
): readonly SetReport[] {
  return words.filter((report) => report.service === name && report.epoch === voteEpoch)
}

/** Sites that may know of newer data. Empty once this site may promote one of its nodes (SPEC RS19). */
export function unheardSites(node: TicketsState, service: ServiceConfig): readonly SiteId[] {
  const state = node.tickets.get(service.ticket)
  // No other site can hold the ticket.
  if (state === undefined || !needsTicket(node, service.ticket)) return []
  // The coordinator must be certain whenever it is to choose a new primary. Other members get no set reports,
  // and a service that has an owner needs no choice. In those two cases, a stored set that this site has made
  // at this epoch is enough: it shows that a coordinator has passed this check at this epoch already.
  const isPromoting = node.view?.coordinator === node.self.id && !isAssigned(node, service)
  if (!isPromoting && isOfThisGrant(node, state, storedSet(node, service.name))) return []
  if (isCertain(node, service)) return []
  // The site is not certain. If it may not even store the newest set (`mayStore`), it cannot tell which site
  // knows more, and names all others. Otherwise it names those whose answers are missing.
  return knowsNoSetYet(node, service) ? otherSitesOf(node, service.ticket) : sitesToAsk(node, state, service)
}

/** Whether the service has an owner that is a member, has not restarted, and was not told to stop. */
function isAssigned({ ordered, view }: TicketsState, { name }: ServiceConfig): boolean {
  const { assignment } = ordered.services.find(({ service }) => service === name) ?? {}
  return assignment?.revoked === false && view?.incarnations.get(assignment.owner) === assignment.incarnation
}

/** The sites whose answer is still missing. Empty if the reports show that no newer set exists. */
function sitesToAsk(node: TicketsState, state: TicketState, service: ServiceConfig): readonly SiteId[] {
  const newest = newestSet(node, service)
  // A set that names no voters may have been replaced without a majority, so reports prove nothing.
  if (!isAtVoters(node, newest)) return sitesWithUnknownSets(node, state, service)
  // A voter that names a newer set counts as missing until that set itself has arrived here.
  const heard = reportsOn(state, service.name).filter(
    ({ number, counts }) => counts && compareSetNumbers(number, newest?.number ?? noSet) <= 0,
  )
  // This site counts as one voter if its own report would count. Its stored set is never newer than `newest`.
  const own = Number(isAtVoters(node, storedSet(node, service.name)))
  // Any group of this many voters overlaps every majority.
  const needed =
    ticketVoters(node.config, state.ticket).length - ticketMajority(node.config, state.ticket) + 1
  if (own + heard.length >= needed) return []
  const sites = otherSitesOf(node, state.ticket)
  const unheard = sites.filter((site) => !heard.some(({ voter }) => voter === site))
  // The reports are too few. But only sites make sets, so the witness is not needed if every site has
  // answered: this one and the others with a report that counts, or those with older agents by heartbeat.
  const isAllReported = own === 1 && unheard.every((site) => isOlderAndDone(node, state, service, site))
  if (isAllReported) return []
  // If all other sites have reported and that is too few, all are named, so that the site keeps waiting.
  return unheard.length > 0 ? unheard : sites
}

/**
 * Whether the heartbeat of a site with older agents can stand in for its set report (SPEC RS29.3). Such
 * agents send no set reports, and their heartbeats lack `counts`. The heartbeat must name a set, and say that
 * the site makes no more sets below this site's epoch. Its field `through` is the highest epoch with which
 * the sender is done (`assignsNothingThrough`).
 */
function isOlderAndDone(
  node: TicketsState,
  state: TicketState,
  { name }: ServiceConfig,
  site: SiteId,
): boolean {
  const reported = node.sites.get(site)?.replicas.get(name)
  return reported?.set !== undefined && reported.counts === undefined && reported.through >= state.epoch - 1
}

/**
 * The newest known set names no voters. So each site that may have made a later one has to confirm in a
 * heartbeat, which also carries its newest set, that it is done with all earlier epochs (`through`). Returns
 * the sites that have not (SPEC RS29).
 */
function sitesWithUnknownSets(
  node: TicketsState,
  state: TicketState,
  service: ServiceConfig,
): readonly SiteId[] {
  const previousEpoch = state.epoch - 1
  const set = newestSet(node, service)
  const setEpoch = ticketEpochOf(set?.number ?? noSet)
  const origin = siteOf(node, set?.nodes[0])
  // `believeFrom` is set if an operator has accepted a replacement witness. That witness may have granted the
  // set's epoch again, to another site, so all sites are asked. For a set below the previous epoch, they are
  // all asked anyway. This precaution has a limit: an agent that restarts after the wait for the old
  // witness's leases has ended no longer knows of the replacement (SPEC RS29.1).
  const mayBeGivenTwice = node.witness.believeFrom !== undefined && setEpoch === previousEpoch
  return otherSitesOf(node, state.ticket).filter((site) => {
    // The site that made the set may have changed it until this site's epoch began. Any other site can have
    // made one only at an epoch between the set's and this site's, so it is asked only if there is one.
    const mayKnowMore =
      site === origin ? setEpoch <= previousEpoch : setEpoch < previousEpoch || mayBeGivenTwice
    const { through = -1 } = node.sites.get(site)?.replicas.get(service.name) ?? {}
    return mayKnowMore && through < previousEpoch
  })
}

/**
 * The highest ticket epoch at which this site no longer assigns services or makes sets, because it has
 * released that epoch, voted for another site at it, or voted at a higher one (SPEC RS29).
 */
export function assignsNothingThrough({ self }: TicketsState, state: TicketState): Epoch {
  const { knownEpoch, givenUp, pledge } = state
  const isForOther = pledge?.epoch === knownEpoch && pledge.site !== self.site
  return epoch(Math.max(givenUp, isForOther ? knownEpoch : knownEpoch - 1, 0))
}

/**
 * Whether the site has learnt that no newer set exists, and has held the ticket ever since, so that no other
 * site can have made one (SPEC RS19). If a newer set of another site turns up all the same, for example after
 * an operator accepted a loss, the voters are asked again.
 */
export function isCertain(node: TicketsState, service: ServiceConfig): boolean {
  const state = node.tickets.get(service.ticket)
  if (state?.certain === undefined || state.certain.gainedAt !== state.gainedAt) return false
  const number = state.certain.sets.get(service.name)
  const newest = newestSet(node, service)
  return number === (newest?.number ?? noSet) || (number !== undefined && isOfThisGrant(node, state, newest))
}

/** Called in each step, for each ticket of several sites. */
export function trackSetReports(step: TicketsStep, ticket: Ticket): void {
  const { node, now } = step
  const services = replicatedOn(node, ticket)
  const { words = [], hasOlderAgent = false } = node.tickets.get(ticket) ?? {}
  if (services.length === 0) return
  // A set report expires with its vote, because the voter may have lost its state by then.
  if (words.some(({ until }) => until <= now))
    updateTicket(node, ticket, () => ({ words: words.filter(({ until }) => until > now) }))
  // Notes whether a member of this site runs an agent from before set reports.
  if (node.ring !== undefined && hasOlderAgent !== ringVersion(node) < storesSetsAtVoters)
    updateTicket(node, ticket, () => ({ hasOlderAgent: !hasOlderAgent }))
  for (const service of services) noteCertainty(step, service)
}

/**
 * Records that the holder has become certain, and of which set. The record is void once the ticket is lost.
 */
function noteCertainty({ node, now }: TicketsStep, service: ServiceConfig): void {
  const state = node.tickets.get(service.ticket)
  const { gainedAt } = state ?? {}
  // The site has not gained the ticket, or is certain already.
  if (state === undefined || gainedAt === undefined || isCertain(node, service)) return
  if (!needsTicket(node, state.ticket) || !holdsTicket(node, state, now)) return
  // Reports are missing, and no operator has agreed to go on without them.
  const isWaived = isLossAccepted(node, service) || continuesForcedSet(node, state, service)
  if (!isWaived && sitesToAsk(node, state, service).length > 0) return
  const before = state.certain?.gainedAt === gainedAt ? state.certain.sets : new Map()
  const sets = withEntry(before, service.name, newestSet(node, service)?.number ?? noSet)
  updateTicket(node, state.ticket, () => ({ certain: { gainedAt, sets } }))
  // Sites that have lost their state wait for this news.
  node.nextWanHeartbeat = now
}

/**
 * Whether this site has made the newest set after a loss was accepted under the present force. A coordinator
 * that has started since then has not seen the site become certain, and may find no voter whose report
 * counts. The force could then never end, because such voters store a set only from a certain holder (SPEC
 * FQ10.7).
 */
function continuesForcedSet(node: TicketsState, state: TicketState, service: ServiceConfig): boolean {
  if (node.forced === undefined || !decidesAlone(node)) return false
  const { lossAccepted } = node.ordered.services.find((each) => each.service === service.name) ?? {}
  const newest = newestSet(node, service)
  if (lossAccepted === undefined || lossAccepted.isFinal === true || newest === undefined) return false
  const before = node.durable.state.beforeForce?.inSync
  return isOfThisGrant(node, state, newest) && isForcedSet(newest, node.forced.force, before)
}

/** Whether an operator has agreed to go on from the newest known set, even if that loses writes. */
export function isLossAccepted(node: TicketsState, service: ServiceConfig): boolean {
  const { lossAccepted } = node.ordered.services.find((each) => each.service === service.name) ?? {}
  const isCurrent = lossAccepted?.set === (newestSet(node, service)?.number ?? noSet)
  return isCurrent && !isOvertaken(node, service, lossAccepted)
}

/**
 * Whether the data has begun a later history since the consent (SPEC RS17.1). A force that lapses restores
 * the old set, so only a mark shows that it has taken writes.
 */
export function isOvertaken(
  node: TicketsState,
  { name }: ServiceConfig,
  { history }: { readonly history?: number },
): boolean {
  return history !== undefined && (node.highWater.get(name)?.highest.history ?? 0) > history
}

/**
 * Whether this site may store a set that another site or the witness reported (SPEC RS26.2).
 *
 * The reports of a site that is new or has lost its state begin to count once it stores a set that names the
 * voters. If that set were older than one that the site has forgotten, the site would vouch for a stale set.
 * So it waits until some holder, which may be this site itself, has been certain which set is the newest.
 */
export function mayStore(node: TicketsState, service: ServiceConfig, set: InSyncSet): boolean {
  // The set would not make this site's reports count, or they count already and so nothing is forgotten.
  if (!isAtVoters(node, set) || isAtVoters(node, storedSet(node, service.name))) return true
  // Otherwise this site must be certain, or another site must have sent its set while it was certain. The
  // newest known set, which is the one that gets stored, is then at least as new as that one.
  if (isCertain(node, service)) return true
  // `wasCertain` has no epoch or age. It is kept only in memory, so a node that has lost its state and
  // restarted can have it only from a heartbeat that arrived afterwards. But a member that keeps running
  // keeps the flag when its site drops its sets (SPEC RS26.1). The flag then predates the loss, and nothing
  // checks that the newest set that this member has heard of is as new as the forgotten one.
  return [...node.sites.values()].some(({ replicas }) => replicas.get(service.name)?.wasCertain === true)
}

/** Whether the site has heard of a set that it may not store yet. */
export function knowsNoSetYet(node: TicketsState, service: ServiceConfig): boolean {
  const newest = newestSet(node, service)
  return newest !== undefined && !mayStore(node, service, newest)
}

/**
 * Whether the next set may be the first one that names the voters: this site is certain, no voter is known to
 * be too old to keep sets, and every other site has reported no newer set (SPEC RS29.2). A report shows that
 * its site runs no older agent. It need not have `counts`, which no voter can have before such a set exists.
 */
export function mayNameVoters(node: TicketsState, service: ServiceConfig): boolean {
  const state = node.tickets.get(service.ticket)
  if (state === undefined || !isCertain(node, service) || hasOlderVoter(node, service)) return false
  const own = storedSet(node, service.name)?.number ?? noSet
  const reports = reportsOn(state, service.name).filter(({ number }) => compareSetNumbers(number, own) <= 0)
  return otherSitesOf(node, service.ticket).every((site) => reports.some(({ voter }) => voter === site))
}

/**
 * Whether a majority of the voters had stored `set`, this site's stored set, when they voted at its epoch.
 * Only then may the primary stop waiting for the nodes that are leaving it (SPEC RS24).
 */
export function isStoredByVoters(node: TicketsState, service: ServiceConfig, set: InSyncSet): boolean {
  const { name, ticket } = service
  const state = node.tickets.get(ticket)
  // No majority is needed if the ticket has one site, because no other can promote. Nor is one needed if the
  // set names no voters, because a new holder then waits to hear from this site itself.
  if (state === undefined || !needsTicket(node, ticket) || !isAtVoters(node, set)) return true
  const named = reportsOn(state, name).filter(({ number }) => number === set.number)
  // This site and the voters that have named exactly this set are a majority. `counts` is not checked,
  // because these reports say what a voter has stored. The flag matters only as proof that it has seen
  // nothing newer.
  if (isOfThisGrant(node, state, set) && 1 + named.length >= ticketMajority(node.config, ticket)) return true
  // No majority has reported the set. The nodes may still leave if each is at a site with older agents, which
  // send no set reports, and that site's heartbeat names this set. A node is promoted only by its own site,
  // and that site now knows that the node is leaving (SPEC RS29.3).
  return (set.leaving ?? []).every((id) => hasOlderSiteStored(node, set, siteOf(node, id)))
}

function hasOlderSiteStored(node: TicketsState, set: InSyncSet, site: SiteId | undefined): boolean {
  const reported = site && node.sites.get(site)?.replicas.get(set.service)
  return reported !== undefined && reported.counts === undefined && reported.set?.number === set.number
}

/**
 * Whether `site` has stored this set. A joining node counts as in sync only then, because a site may replace
 * the data of a node that is outside the set that it knows (SPEC RS16, RS24.5).
 */
export function isStoredAt(
  node: TicketsState,
  { name, ticket }: ServiceConfig,
  set: InSyncSet,
  site: SiteId | undefined,
): boolean {
  const state = node.tickets.get(ticket)
  if (state === undefined || site === node.self.site || hasOlderSiteStored(node, set, site)) return true
  // A member here runs an older agent, and would get no reports as the coordinator. The site must act the
  // same under any coordinator, so it skips this check, as those agents do. The joining node then lacks this
  // protection until the set reaches its site. What remains is that only diverged data is replaced, and a
  // node joins only while it follows the primary. In this state, a node of another site joins only when an
  // operator moves the ticket there (`canSiteStoreSet`).
  if (state.hasOlderAgent === true) return true
  return reportsOn(state, name).some(({ voter, number }) => voter === site && number === set.number)
}

/** Requests votes immediately, because the next set may depend on them. */
export function askVotersNow({ node, now }: TicketsStep, name: ServiceName): void {
  const ticket = node.config.services.find((each) => each.name === name)?.ticket
  const state = ticket && node.tickets.get(ticket)
  if (state && holdsTicket(node, state, now)) updateTicket(node, state.ticket, () => ({ nextClaim: now }))
}

/**
 * Takes in another site's set report. Like the vote that it comes with, the report expires one TTL after this
 * node sent the request. A report that answers no known request at that epoch is ignored.
 */
export function onSetReport({ node }: TicketsStep, message: SiteMessage & { readonly kind: "word" }): void {
  const { id, service, epoch: voteEpoch, number, counts } = message
  for (const { ticket, requests } of node.tickets.values()) {
    const request = requests.get(id)
    if (request?.epoch !== voteEpoch) continue
    const until = after(request.sent, node.config.timings.mandateTtl)
    noteSetReport(node, ticket, { voter: request.voter, service, epoch: voteEpoch, number, counts, until })
  }
}

/** Keeps one report for each voter and service: the one that expires last. */
export function noteSetReport(node: TicketsState, ticket: Ticket, report: SetReport): void {
  updateTicket(node, ticket, ({ words = [] }) => {
    const known = words.find(({ voter, service }) => voter === report.voter && service === report.service)
    if (known !== undefined && known.until > report.until) return {}
    return { words: [...words.filter((each) => each !== known), report] }
  })
}
