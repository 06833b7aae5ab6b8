/**
 * In-sync sets at the voters of a ticket (SPEC RS19, RS23 to RS26). With each vote, a voter names the newest
 * set that it has stored: its set report, called `word` in names and in SPEC. Two majorities share a voter,
 * so a site that gains the ticket learns of each set that a majority had stored.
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
import { compareSetNumbers, noSet, ticketEpochOf } from "../replicated/in-sync.ts"
import { ringVersion } from "../ring/token.ts"
import type { InSyncSet } from "../step/replica.ts"
import { withEntry } from "../step/step.ts"
import { newestSet, siteOf } from "./in-sync-sites.ts"
import { hasOlderVoter, isAtVoters, otherSitesOf, replicatedOn, storedSet } from "./set-voters.ts"
import { updateTicket } from "./site-vote.ts"
import type { SetReport, TicketState, TicketsState, TicketsStep } from "./state.ts"
import { holdsTicket, needsTicket } from "./votes.ts"

/** Whether this site has ordered the set itself, at its current ticket epoch. */
export function isOfThisGrant(node: TicketsState, state: TicketState, set: InSyncSet | undefined): boolean {
  if (set === undefined || ticketEpochOf(set.number) < state.epoch) return false
  return siteOf(node, set.nodes[0]) === node.self.site
}

function reportsOn({ words = [], epoch: at }: TicketState, name: ServiceName): readonly SetReport[] {
  return words.filter((word) => word.service === name && word.epoch === at)
}

/** Sites that may know of newer data. Empty once this site may promote one of its nodes (SPEC RS19). */
export function unheardSites(node: TicketsState, service: ServiceConfig): readonly SiteId[] {
  const state = node.tickets.get(service.ticket)
  if (state === undefined || !needsTicket(node, service.ticket)) return []
  // Set reports reach only the coordinator, and only a promotion needs them.
  const isPromoting = node.view?.coordinator === node.self.id && !isAssigned(node, service)
  if (!isPromoting && isOfThisGrant(node, state, storedSet(node, service.name))) return []
  if (isCertain(node, service)) return []
  return knowsNoSetYet(node, service) ? otherSitesOf(node, service.ticket) : sitesToAsk(node, state, service)
}

function isAssigned({ ordered, view }: TicketsState, { name }: ServiceConfig): boolean {
  const { assignment } = ordered.services.find(({ service }) => service === name) ?? {}
  return assignment?.revoked === false && view?.incarnations.get(assignment.owner) === assignment.incarnation
}

function sitesToAsk(node: TicketsState, state: TicketState, service: ServiceConfig): readonly SiteId[] {
  const newest = newestSet(node, service)
  if (!isAtVoters(node, newest)) return sitesWithUnknownSets(node, state, service)
  const heard = reportsOn(state, service.name).filter(
    ({ number, counts }) => counts && compareSetNumbers(number, newest?.number ?? noSet) <= 0,
  )
  const own = Number(isAtVoters(node, storedSet(node, service.name)))
  // Any group of this many voters overlaps every majority.
  const needed =
    ticketVoters(node.config, state.ticket).length - ticketMajority(node.config, state.ticket) + 1
  if (own + heard.length >= needed) return []
  const sites = otherSitesOf(node, state.ticket)
  const unheard = sites.filter((site) => !heard.some(({ voter }) => voter === site))
  // Older agents report no set, and a site that has lost its state knows nothing of its own sets.
  const isAllReported = own === 1 && unheard.every((site) => isOlderAndDone(node, state, service, site))
  if (isAllReported) return []
  return unheard.length > 0 ? unheard : sites
}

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
 * The newest known set names no voters, so each site that may have ordered a later one has to confirm that it
 * will order no more (SPEC RS29).
 */
function sitesWithUnknownSets(
  node: TicketsState,
  state: TicketState,
  service: ServiceConfig,
): readonly SiteId[] {
  const before = state.epoch - 1
  const set = newestSet(node, service)
  const known = ticketEpochOf(set?.number ?? noSet)
  const origin = siteOf(node, set?.nodes[0])
  // A replacement witness may grant the same epochs again.
  const mayBeGivenTwice = node.witness.believeFrom !== undefined && known === before
  return otherSitesOf(node, state.ticket).filter((site) => {
    // The site that ordered the set may have changed it since. The others can only have ordered later ones.
    const mayKnowMore = site === origin ? known <= before : known < before || mayBeGivenTwice
    const { through = -1 } = node.sites.get(site)?.replicas.get(service.name) ?? {}
    return mayKnowMore && through < before
  })
}

/** The highest ticket epoch at which this site no longer assigns services (SPEC RS29). */
export function assignsNothingThrough({ self }: TicketsState, state: TicketState): Epoch {
  const { knownEpoch, givenUp, pledge } = state
  const isForOther = pledge?.epoch === knownEpoch && pledge.site !== self.site
  return epoch(Math.max(givenUp, isForOther ? knownEpoch : knownEpoch - 1, 0))
}

/**
 * Whether the site has learnt that no newer set exists, and has held the ticket ever since (SPEC RS19). A
 * newer set of another site shows that an operator or RS29 was wrong, and the voters are asked again.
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
  if (node.ring !== undefined && hasOlderAgent !== ringVersion(node) < storesSetsAtVoters)
    updateTicket(node, ticket, () => ({ hasOlderAgent: !hasOlderAgent }))
  for (const service of services) noteCertainty(step, service)
}

function noteCertainty({ node, now }: TicketsStep, service: ServiceConfig): void {
  const state = node.tickets.get(service.ticket)
  const { gainedAt } = state ?? {}
  if (state === undefined || gainedAt === undefined || isCertain(node, service)) return
  if (!needsTicket(node, state.ticket) || !holdsTicket(node, state, now)) return
  if (!isLossAccepted(node, service) && sitesToAsk(node, state, service).length > 0) return
  const before = state.certain?.gainedAt === gainedAt ? state.certain.sets : new Map()
  const sets = withEntry(before, service.name, newestSet(node, service)?.number ?? noSet)
  updateTicket(node, state.ticket, () => ({ certain: { gainedAt, sets } }))
  // Sites that have lost their state wait for this news.
  node.nextWanHeartbeat = now
}

export function isLossAccepted(node: TicketsState, service: ServiceConfig): boolean {
  const { lossAccepted } = node.ordered.services.find((each) => each.service === service.name) ?? {}
  return lossAccepted?.set === (newestSet(node, service)?.number ?? noSet)
}

/**
 * Whether this site may store a set that another site or the witness reported. Its own reports become valid
 * with the first set that names the voters, so that set must be known to be the newest (SPEC RS26).
 */
export function mayStore(node: TicketsState, service: ServiceConfig, set: InSyncSet): boolean {
  if (!isAtVoters(node, set) || isAtVoters(node, storedSet(node, service.name))) return true
  if (isCertain(node, service)) return true
  return [...node.sites.values()].some(({ replicas }) => replicas.get(service.name)?.wasCertain === true)
}

/** Whether the site has heard of a set that it may not store yet. */
export function knowsNoSetYet(node: TicketsState, service: ServiceConfig): boolean {
  const newest = newestSet(node, service)
  return newest !== undefined && !mayStore(node, service, newest)
}

/** Whether the next set may be the first one that names the voters: all of them keep sets (SPEC RS29). */
export function mayNameVoters(node: TicketsState, service: ServiceConfig): boolean {
  const state = node.tickets.get(service.ticket)
  if (state === undefined || !isCertain(node, service) || hasOlderVoter(node, service)) return false
  const own = storedSet(node, service.name)?.number ?? noSet
  const words = reportsOn(state, service.name).filter(({ number }) => compareSetNumbers(number, own) <= 0)
  return otherSitesOf(node, service.ticket).every((site) => words.some(({ voter }) => voter === site))
}

/** Whether a majority of the voters had stored this set when they voted at its epoch (SPEC RS24). */
export function isStoredByVoters(node: TicketsState, service: ServiceConfig, set: InSyncSet): boolean {
  const { name, ticket } = service
  const state = node.tickets.get(ticket)
  if (state === undefined || !needsTicket(node, ticket) || !isAtVoters(node, set)) return true
  const named = reportsOn(state, name).filter(({ number }) => number === set.number)
  if (isOfThisGrant(node, state, set) && 1 + named.length >= ticketMajority(node.config, ticket)) return true
  // A downgraded site sends no set reports. It promotes no node that has left its own set.
  return (set.leaving ?? []).every((id) => hasOlderSiteStored(node, set, siteOf(node, id)))
}

function hasOlderSiteStored(node: TicketsState, set: InSyncSet, site: SiteId | undefined): boolean {
  const reported = site && node.sites.get(site)?.replicas.get(set.service)
  return reported !== undefined && reported.counts === undefined && reported.set?.number === set.number
}

/** Whether the site has stored this set, so that it keeps the data of its joining nodes (SPEC RS16). */
export function isStoredAt(
  node: TicketsState,
  { name, ticket }: ServiceConfig,
  set: InSyncSet,
  site: SiteId | undefined,
): boolean {
  const state = node.tickets.get(ticket)
  if (state === undefined || site === node.self.site || hasOlderSiteStored(node, set, site)) return true
  // An older coordinator gets no set reports, and the site must act the same under any coordinator.
  if (state.hasOlderAgent === true) return true
  return reportsOn(state, name).some(({ voter, number }) => voter === site && number === set.number)
}

/** Requests votes immediately, because the next set may depend on them. */
export function askVotersNow({ node, now }: TicketsStep, name: ServiceName): void {
  const ticket = node.config.services.find((each) => each.name === name)?.ticket
  const state = ticket && node.tickets.get(ticket)
  if (state && holdsTicket(node, state, now)) updateTicket(node, state.ticket, () => ({ nextClaim: now }))
}

export function onSetReport({ node }: TicketsStep, message: SiteMessage & { readonly kind: "word" }): void {
  const { id, service, epoch: at, number, counts } = message
  for (const { ticket, requests } of node.tickets.values()) {
    const request = requests.get(id)
    if (request?.epoch !== at) continue
    const until = after(request.sent, node.config.timings.mandateTtl)
    noteSetReport(node, ticket, { voter: request.voter, service, epoch: at, number, counts, until })
  }
}

export function noteSetReport(node: TicketsState, ticket: Ticket, word: SetReport): void {
  updateTicket(node, ticket, ({ words = [] }) => {
    const known = words.find(({ voter, service }) => voter === word.voter && service === word.service)
    if (known !== undefined && known.until > word.until) return {}
    return { words: [...words.filter((each) => each !== known), word] }
  })
}
