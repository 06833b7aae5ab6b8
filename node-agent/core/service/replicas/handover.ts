/**
 * Decides when a site gives up a ticket because its services with replicas cannot run here, but may run
 * elsewhere (SPEC RS21.3 to RS21.5). As in Booth, a ticket is a site's right to run certain services, and its
 * voters are its sites and the witness.
 *
 * A ticket fails over by itself only when its site dies. A site that is alive with a full disk, or whose only
 * in-sync node is in standby, would keep it while the database is down. (The *in-sync set* lists the nodes
 * that have every acknowledged write. A site *has the data* if the newest set names one of its nodes.) So
 * each site's coordinator (Pacemaker: DC) reports which of its nodes could be promoted (`abilityOf`), and
 * `driveHandover` lets the ticket go in three cases:
 *
 * - The holder is *unable*: it has no node that could run any service of the ticket. It first asks for a
 *   successor (its `handover` is `sought`). It gives up when a site with the data is ready, or when such a
 *   site is silent and may be ready.
 * - The holder has *stalled*: too few voters have told it their newest set, so it may not promote. It gives
 *   up and claims nothing for a while (`stoodBackAt`), so that a site with newer data can get the ticket.
 * - A failing state disk holds up an assignment, and another site could take over (`yieldsForDisk`).
 *
 * A site that gives up sets `handover` to `left`, and then neither renews nor claims the ticket. A site that
 * is not the holder does so too, to keep out of the way of one that can use the ticket. Separately,
 * `moveToData` orders an ordinary move if the data to start from is at another site, on a first start or
 * after an accepted loss.
 *
 * All this is only policy. It grants no ticket and promotes no node. The next site still needs a majority of
 * the votes, must learn the newest set, and promotes only a node of that set (SPEC RS19). So a mistake here
 * costs availability, and by itself loses no write. Going on without an in-sync node takes an operator's
 * `service accept-loss`. This file only reports when that command may be given at another site
 * (`reportsDataLost`).
 *
 * A `Candidacy`, or *situation*, is one service with its configuration, its replicated `record` and the
 * site's current membership (`view`). A *position* says where a replica's data ends. From it, `dataOn` judges
 * an in-sync node's data as `complete` or `lost` (it ends too early), and as `unknown` until the node has
 * reported one.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { elapsed, type Instant, millis, type NodeId, type SiteId } from "../../../../protocol/units.ts"
import { isHeld } from "../../configuration/holds.ts"
import type { View } from "../../quorum/state.ts"
import { beginAct, endAct } from "../../quorum/view.ts"
import { isInMaintenance } from "../../replicated/apply.ts"
import type { ServiceRecord } from "../../replicated/state.ts"
import type { Ability } from "../../step/replica.ts"
import { isTermsOpen } from "../../ticket/edited-services.ts"
import {
  abilityAt,
  hasDataAt,
  isHeard,
  isWithoutTicket,
  lacksData,
  newestSet,
  orderedMove,
  primaryElsewhere,
  sendHeartbeatNow,
  sitesReporting,
} from "../../ticket/in-sync-sites.ts"
import { isLossAccepted, unheardSites } from "../../ticket/set-reports.ts"
import { otherSitesOf } from "../../ticket/set-voters.ts"
import { updateTicket } from "../../ticket/site-vote.ts"
import type { TicketState } from "../../ticket/state.ts"
import { holdsTicket, needsTicket } from "../../ticket/votes.ts"
import { type Candidacy, candidacyOf, noNodeAble, obstacleBesideData } from "../coordinator/candidates.ts"
import { orderOwnCommand } from "../coordinator/fencing.ts"
import type { Reason } from "../coordinator/reasons.ts"
import { startsAfter } from "../coordinator/sequence.ts"
import { yieldsForDisk } from "../plan/failing-disk.ts"
import { lostByMove, maintenanceObstacle } from "../plan/targets.ts"
import { hasLasted } from "../since.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { awaitedPositions, dataOn, firstSites, positionOf, startedWithin } from "./candidates.ts"
import { isEmpty } from "./set-scope.ts"
import { currentAssignment, standingsHere } from "./sets.ts"

/** Time in ms that an instance has to start and report its position, while another site is ready. */
const answeredWithin = millis(5_000)

/** Time in ms without claims, in which another site finds the ticket vacant at the witness and claims it. */
const claimPause = millis(20_000)

/**
 * Coordinator: decides whether the site wants the ticket. Returns the site that should get it. The caller
 * releases the ticket to that site only once none of its services is assigned or active here. Without a
 * release, a ticket that is `left` expires.
 */
export function driveHandover(step: ServiceStep, state: TicketState): SiteId | undefined {
  const { node, now } = step
  const situations = situationsOn(node, state, now)
  const isHolder = holdsTicket(node, state, now)
  const isUnable = situations.length > 0 && situations.every((each) => cannotRun(node, state, each))
  const isStalled = isHolder && situations.length > 0 && situations.every((each) => hasStalled(node, each))
  const successor = isUnable ? successorOf(node, state, situations, isHolder ? "ready" : "able") : undefined
  // A stalled holder cannot tell which site has newer data, so it simply names the first. If that site cannot
  // use the ticket either, the same rules apply there.
  const next = successor ?? (isStalled ? otherSitesOf(node, state.ticket)[0] : undefined)
  const stoodBackAt = isStalled ? now : claimPausedSince(node, state, situations, now)
  const isLeft = next !== undefined || stoodBackAt !== undefined || yieldsForDisk(node, state, now)
  const handover = isLeft ? "left" : isHolder && isUnable ? "sought" : undefined
  if (handover !== state.handover || stoodBackAt !== state.stoodBackAt)
    updateTicket(node, state.ticket, () => ({ handover, stoodBackAt }))
  if (handover === "sought" && state.handover !== handover) sendHeartbeatNow(step)
  return next
}

/** All services of the ticket, or none if there is no reason to hand it over. */
function situationsOn(node: ServiceState, { ticket }: TicketState, now: Instant): readonly Candidacy[] {
  // No other site can hold the ticket.
  if (!needsTicket(node, ticket)) return []
  const services = node.config.services.filter((service) => service.ticket === ticket)
  if (!services.some(({ replicas }) => replicas === true)) return []
  const situations = services.flatMap((service) => candidacyOf(node, service.name, now) ?? [])
  // An operator has paused a service here, or has chosen this site's data. Neither is overruled.
  const keepsTicket = (each: Candidacy) => isPaused(node, each) || isLossAccepted(node, each.service)
  // A service without a situation cannot be judged, because it has no record yet or there is no membership.
  return situations.length < services.length || situations.some(keepsTicket) ? [] : situations
}

/** Whether the service is deliberately not started at this site. */
function isPaused(node: ServiceState, { service, record }: Candidacy): boolean {
  if (record.wanted === "stopped" || isInMaintenance(node.ordered, service.name)) return true
  // In manual mode, the service starts only once an operator has asked for that (`summoned`).
  if (record.mode === "manual" && !record.summoned) return true
  // It is stopped for a change of the configuration (`isHeld`), or its settings were edited and some site may
  // still act on the old ones (`isTermsOpen`).
  return isHeld(node, service.name) || isTermsOpen(node, service)
}

/** Whether this site has no node that could run the service. */
function cannotRun(node: ServiceState, state: TicketState, situation: Candidacy): boolean {
  const { service, record, view, now } = situation
  if (cannotStoreState(node, state, situation)) return true
  // It runs here, or is about to.
  if (isAssigned(record, view)) return false
  const candidates = candidatesOf(node, situation)
  // Every node is excluded, or lacks acknowledged writes.
  if (candidates.length === 0) return true
  // Positions are judged only once the site knows the newest set, because no node could be promoted before
  // then, whatever its data. If that knowledge stays away (`unheardSites`), `hasStalled` applies instead.
  const isAsked = service.replicas === true && unheardSites(node, service).length === 0
  // A candidate is enough if the service has no replicas, if positions do not decide yet, or if its data is
  // complete.
  if (!isAsked || candidates.some((id) => dataOn(node, situation, id) === "complete")) return false
  const awaited = awaitedPositions(node, situation)
  // No candidate has shown complete data. If the coordinator has waited too long for positions, the instances
  // are taken to be unable to start. If it waits for none, as on a first start when all nodes have answered,
  // nothing shows that the site is unable.
  return awaited !== undefined && hasLasted(node, { ...awaited, wait: answeredWithin }, now)
}

/** Whether the service is assigned to a member, or such an assignment is on its way round the ring. */
function isAssigned(record: ServiceRecord, view: View): boolean {
  return currentAssignment(record, view) !== undefined || view.assigning.has(record.service)
}

/**
 * Whether a member seems unable to write its state file. Assignments and in-sync sets are delivered only once
 * all members have stored them, so the site could then neither start the service nor change its set.
 */
function cannotStoreState(node: ServiceState, state: TicketState, { record, view, now }: Candidacy): boolean {
  // The site's vote for itself is renewed on the ring too, and waits behind such a message. So if that vote
  // has expired while other voters keep the ticket here, some member's disk is probably stuck. This is a sign
  // and no proof, but a wrong guess costs only availability.
  const own = state.votes.get(node.self.site)
  if (own !== undefined && own.until <= now && holdsTicket(node, state, now)) return true
  // Otherwise only this node's own disk is judged. Its failure matters once something has to be stored: an
  // assignment, or a set that is ordered and not delivered yet (`settling`).
  if (node.durable.problem === undefined) return false
  return currentAssignment(record, view) === undefined || view.settling.has(record.service)
}

/**
 * The members that could run the service, leaving their data aside: not in standby, in backoff, and so on.
 */
function ableNodes(node: ServiceState, situation: Candidacy): readonly NodeId[] {
  // A check that has no result yet is no reason to give a ticket away.
  return situation.service.nodes.filter((id) =>
    [undefined, "check-pending"].includes(obstacleBesideData(node, situation, id)?.code),
  )
}

/** Able nodes that are not known to lack acknowledged writes. */
function candidatesOf(node: ServiceState, situation: Candidacy): readonly NodeId[] {
  const { service } = situation
  const set = service.replicas === true ? newestSet(node, service) : undefined
  const hasData = (id: NodeId) => set?.nodes.includes(id) === true && dataOn(node, situation, id) !== "lost"
  return ableNodes(node, situation).filter((id) => set === undefined || hasData(id))
}

/**
 * The first other site that has the data of all services with replicas, and can use them. Failing that, a
 * silent site with the data: it may be able, and may reach the witness. If that site is in fact down, the
 * ticket stays vacant, which stops nothing that this unable site could have run.
 */
function successorOf(
  node: ServiceState,
  state: TicketState,
  situations: readonly Candidacy[],
  needed: Needed,
): SiteId | undefined {
  const services = situations.map(({ service }) => service).filter(({ replicas }) => replicas === true)
  // A handover needs a service that keeps in-sync replicas at other sites (`otherSites`), one whose
  // switchover is incomplete, or one for which this site has neither the data nor an accepted loss. Otherwise
  // no other site could do better.
  const mayDoBetter = (each: ServiceConfig) =>
    each.otherSites !== undefined || newestSet(node, each)?.predecessor !== undefined || lacksData(node, each)
  if (!services.some(mayDoBetter)) return undefined
  const withData = otherSitesOf(node, state.ticket).filter((site) =>
    services.every((each) => newestSet(node, each) !== undefined && hasDataAt(node, each, site)),
  )
  const isAble = (site: SiteId) => services.every((each) => isAbleAt(node, each, site, needed))
  return withData.find(isAble) ?? withData.find((site) => !isHeard(node, site))
}

/**
 * A site is `able` if it has an in-sync node that may run the service, and `ready` once such a node has also
 * shown that its data is complete. A holder waits for `ready`, so that the ticket does not come straight
 * back. An unable site without the ticket has nothing to lose, so it already stands aside for an `able` one.
 */
type Needed = "able" | "ready"

function isAbleAt(node: ServiceState, service: ServiceConfig, site: SiteId, needed: Needed): boolean {
  const reported = abilityAt(node, service, site)
  const set = newestSet(node, service)
  if (reported === undefined || set === undefined || reported.isPaused === true) return false
  return needed === "ready"
    ? reported.readyFor === set.number
    : reported.able.some((id) => set.nodes.includes(id))
}

/**
 * Whether the service has waited too long for the voters to name their newest in-sync sets (SPEC RS19). The
 * site has stalled only if this is true of all the ticket's services.
 */
function hasStalled(node: ServiceState, situation: Candidacy): boolean {
  const { service, record, view, now } = situation
  if (isAssigned(record, view)) return false
  if (service.replicas !== true)
    // A service without replicas needs no set. It counts as stalled only if it cannot run anyway: it has no
    // able node, or waits for a service that must run before it (`startsAfter`), such as the database.
    return ableNodes(node, situation).length === 0 || startsAfter(node, service, view, now) !== undefined
  const awaited = awaitedPositions(node, situation)
  // While sites are unheard, `awaited` is the wait for them. It may last for `startedWithin`.
  if (awaited === undefined || !hasLasted(node, { ...awaited, wait: startedWithin }, now)) return false
  return unheardSites(node, service).length > 0
}

/**
 * When the pause in claims began, or undefined if it is over. It ends early when another site is reachable
 * again, or when no reason for a handover is left (no `situations`), as after an accepted loss.
 */
function claimPausedSince(
  node: ServiceState,
  { stoodBackAt }: TicketState,
  situations: readonly Candidacy[],
  now: Instant,
): Instant | undefined {
  if (stoodBackAt === undefined || situations.length === 0) return undefined
  const isBack = [...node.sites.values()].some(({ heardSince = 0 }) => heardSince > stoodBackAt)
  return isBack || elapsed(stoodBackAt, now) >= claimPause ? undefined : stoodBackAt
}

/**
 * Whether this holder tells the other sites that it will not continue with the newest set: no member has
 * shown the data, or an operator has stopped the service. An operator may then accept the loss there (SPEC
 * RS17.3).
 *
 * An in-sync node that is absent, or gives no position in time, counts as lost although its disk may be
 * intact. Otherwise a dead instance would block that command for ever. The report itself discards nothing,
 * and it is withdrawn when a member shows complete data and the service is wanted.
 */
function reportsDataLost(node: ServiceState, situation: Candidacy): boolean {
  const { service, record, view, now } = situation
  // The service has a primary, this site is not the holder, or an operator has chosen this site's data.
  if (isAssigned(record, view) || isWithoutTicket(node, service) || isLossAccepted(node, service))
    return false
  // A stopped service has no primary here that could take writes, even though its data may be intact.
  // Stopping it is how an operator gets to choose another site's data on purpose.
  if (record.wanted === "stopped") return true
  const awaited = awaitedPositions(node, situation)
  const isLost = (id: NodeId) => {
    const position = positionOf(node, situation, id)
    if (position === undefined) return awaited === undefined || hasLasted(node, awaited, now)
    return isEmpty(position) || dataOn(node, situation, id) === "lost"
  }
  return newestSet(node, service)?.nodes.every((id) => !view.members.includes(id) || isLost(id)) === true
}

/**
 * The eligibility of this site's nodes, which the coordinator reports to the other sites. The fields that end
 * in `For` hold the number of the newest set, so that they say nothing about a later one.
 */
export function abilityOf(node: ServiceState, service: ServiceConfig, now: Instant): Ability | undefined {
  const situation = candidacyOf(node, service.name, now)
  if (situation === undefined) return undefined
  const state = node.tickets.get(service.ticket)
  const { departing } = situation.view
  const isLost = (id: NodeId) => dataOn(node, situation, id) === "lost"
  const able =
    node.durable.problem === undefined ? ableNodes(node, situation).filter((id) => !isLost(id)) : []
  const { number, nodes = [] } = newestSet(node, service) ?? {}
  const isReady = able.some((id) => nodes.includes(id) && dataOn(node, situation, id) === "complete")
  return {
    able,
    // Members whose agents are shutting down.
    departing: departing.length === 0 ? undefined : departing,
    isPaused: isPaused(node, situation) ? true : undefined,
    // The site still holds the ticket (`gainedAt`) and wants to pass it on. Replicas elsewhere then measure
    // their positions, so that their site can become ready.
    seeksFor: state?.handover !== undefined && state.gainedAt !== undefined ? number : undefined,
    readyFor: isReady ? number : undefined,
    lostFor: reportsDataLost(node, situation) ? number : undefined,
    acceptedFor: isLossAccepted(node, service) ? number : undefined,
    // Which members follow the other site's primary with data that could be promoted, and which do not.
    standings: standingsHere(node, service, primaryElsewhere(node, service)?.epoch ?? ""),
  }
}

/** Whether a reachable site has the data and an eligible node, so that operators need not act. */
export function isHandedOver(node: ServiceState, service: ServiceConfig, now: Instant): boolean {
  const state = node.tickets.get(service.ticket)
  if (state?.handover === undefined || state.stoodBackAt !== undefined) return false
  const next = successorOf(node, state, situationsOn(node, state, now), "able")
  return next !== undefined && isHeard(node, next)
}

/** Why a site that has the data leaves the ticket vacant, for operators. Undefined if it does not. */
export function whyLeftToSilentSite(
  node: ServiceState,
  service: ServiceConfig,
  now: Instant,
): Reason | undefined {
  const state = node.tickets.get(service.ticket)
  const situation = candidacyOf(node, service.name, now)
  if (state?.handover !== "left" || situation === undefined || yieldsForDisk(node, state, now))
    return undefined
  if (state.stoodBackAt !== undefined)
    return { code: "newer-data-possible", sites: otherSitesOf(node, state.ticket) }
  // A member that has not reported its phase counts as starting. That only puts off a message to operators.
  const isStarting = situation.view.members.some(
    (id) => situation.view.phases.get(id)?.get(service.name)?.phase !== "stopped",
  )
  return isStarting || isHandedOver(node, service, now) ? undefined : noNodeAble(node, situation)
}

/** Coordinator: a holder without the data moves the ticket to where the service can start. */
export function moveToData(step: ServiceStep): void {
  const { node, now } = step
  for (const { name, ticket, replicas } of node.config.services) {
    if (replicas !== true || !needsTicket(node, ticket)) continue
    const situation = candidacyOf(node, name, now)
    const to = situation && (siteAfterLoss(node, situation) ?? siteOfFirstStart(node, situation))
    // No move is ordered yet, no service of the ticket is in maintenance, and the move would not take down a
    // service that the other site cannot run (`lostByMove`).
    const isDue =
      to !== undefined &&
      orderedMove(node, ticket) === undefined &&
      (maintenanceObstacle(node, ticket) ?? lostByMove(node, ticket, to, now)) === undefined
    const act = `move-to-data:${name}`
    // `beginAct` is false while this command is pending, so it is ordered only once.
    if (isDue && beginAct(node, act)) orderOwnCommand(step, { kind: "ticket-move", ticket, to })
    if (!isDue && node.view?.underWay.has(act)) endAct(node, act)
  }
}

/** The site that has accepted the loss of this holder's data (SPEC RS17.3). */
function siteAfterLoss(node: ServiceState, situation: Candidacy): SiteId | undefined {
  const [to] = sitesReporting(node, situation.service, "acceptedFor")
  return to !== undefined && reportsDataLost(node, situation) ? to : undefined
}

/** The other site with the data of a new service, if the ticket's other data is there too (SPEC RS21.5). */
function siteOfFirstStart(node: ServiceState, situation: Candidacy): SiteId | undefined {
  const { service, now } = situation
  // The service has run before, or another site decides.
  if (newestSet(node, service) !== undefined || isWithoutTicket(node, service)) return undefined
  // The sites with the furthest data. There are none until all nodes of the service have given a position.
  const sites = firstSites(node, situation)
  // This site's own data will do, or nothing is to start.
  if (sites.includes(node.self.site) || isPaused(node, situation)) return undefined
  // All services of a ticket move together, so none of them may leave its data behind. Services of other
  // tickets, and those without replicas, do not restrict the choice.
  const hasData = (each: ServiceConfig, site: SiteId): boolean => {
    if (each.ticket !== service.ticket || each.replicas !== true) return true
    if (newestSet(node, each) !== undefined) return hasDataAt(node, each, site)
    const other = candidacyOf(node, each.name, now)
    return other !== undefined && firstSites(node, other).includes(site)
  }
  return sites.find(
    (site) => isHeard(node, site) && node.config.services.every((each) => hasData(each, site)),
  )
}
