/**
 * The coordinator maintains the in-sync set of each service with replicas (SPEC RS4, RS8, RS10, RS17). Pure,
 * except that it records which sets were ordered.
 *
 * A node joins in two steps: first the primary waits for it as well, then the set has it. A node leaves in
 * one, and the primary waits for it until that set is delivered. So at every instant the primary waits for
 * all nodes of every set that may be known anywhere.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { Instant, NodeId } from "../../../../protocol/units.ts"
import { keepsInSyncSets } from "../../../../protocol/version.ts"
import { decidesAlone } from "../../quorum/force-rules.ts"
import { beginAct, updateView } from "../../quorum/view.ts"
import { ticketStatusOf } from "../../replicated/activation-epoch.ts"
import { awaitedIn, compareSetNumbers, ticketEpochOf } from "../../replicated/in-sync.ts"
import type { Assignment, ServiceRecord } from "../../replicated/state.ts"
import { order, ringVersion } from "../../ring/token.ts"
import type { InSyncSet } from "../../step/replica.ts"
import { withEntry } from "../../step/step.ts"
import { isPresentElsewhere, isWithoutTicket, newestSet, siteOf } from "../../ticket/in-sync-sites.ts"
import { hasOlderVoter, isAtVoters, newerOfRemoved, rulesOf } from "../../ticket/set-voters.ts"
import { holdsTicket, needsTicket } from "../../ticket/votes.ts"
import { isOfThisGrant, isStoredByVoters, mayStore } from "../../ticket/set-reports.ts"
import type { TimedCondition } from "../since.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import {
  awaitedPositions,
  dataOn,
  followersOf,
  needsAcceptedLoss,
  positionOf,
  type ServiceInView,
} from "./candidates.ts"
import { forksAfter } from "./data-checks.ts"
import { joinCandidates, mayBeDetached, rulesAfter, type SetContent, whileRunning } from "./join-and-leave.ts"
import { newHistory } from "./marks.ts"
import { hasLapsed, noPosition, scopeOf } from "./set-scope.ts"
import { currentAssignment, missingReplicas, noSet, reportedBy, setOf } from "./sets.ts"

/** The sets to order now. They follow from the agreed state, and do not change until they are ordered. */
export function nextSets(node: ServiceState, now: Instant): readonly InSyncSet[] {
  return [...newerOfRemoved(node), ...ofServices(node, now)]
}

function ofServices(node: ServiceState, now: Instant): readonly InSyncSet[] {
  return situationsOf(node).flatMap((situation) => {
    const { service, record, view } = situation
    if (view.assigning.has(service.name)) return []
    const underWay = view.settling.get(service.name)
    if (underWay !== undefined) return [underWay]
    const set = setOf(node, service)
    // Another site has ordered a newer one. All members here store it as it is.
    const newest = newestSet(node, service)
    if (newest !== undefined && newest !== set) return mayStore(node, service, newest) ? [newest] : []
    const assignment = currentAssignment(record, view)
    if (!holdsTicketOf(node, service, assignment, now)) return []
    if (
      set?.leaving !== undefined &&
      (isStoredByVoters(node, service, set) || (decidesAlone(node) && !needsAcceptedLoss(node, situation)))
    ) {
      const { leaving: _, ...rest } = set
      return [{ ...rest, number: numberAfter(node, situation, set) }]
    }
    const next =
      assignment === undefined
        ? afterLoss(record, set)
        : set && whileRunning(node, { ...situation, assignment, set }, now)
    if (next === undefined) return []
    const { nodes, joining, floor, detached = [] } = next
    const number = numberAfter(node, situation, set)
    const isFinal = assignment === undefined ? record.lossAccepted?.isFinal : undefined
    const waiting = {
      ...(detached.length > 0 && { detached }),
      ...(service.alone === "wait" && assignment && { epoch: assignment.epoch }),
    }
    const history = assignment === undefined ? newHistory(node, service) : (next.history ?? set?.history)
    const scope = { ...scopeOf(node, service), ...(history && { history }), ...(isFinal && { isFinal }) }
    const forks = forksAfter(
      set,
      floor,
      assignment && reportedBy(view, service, assignment.owner)?.primary?.fork,
    )
    const bare = { service: service.name, number, nodes, joining, floor, ...waiting, ...forks, ...scope }
    if (assignment !== undefined)
      return [withLeaving(node, { ...bare, ...rulesAfter(node, service, set) }, awaitedIn(set))]
    // After a loss, it is unknown which nodes the other sites consider in sync.
    const hasVoters = isAtVoters(node, set) && !hasOlderVoter(node, service)
    return [withLeaving(node, { ...bare, ...rulesOf(node, service, hasVoters) }, service.nodes)]
  })
}

/** Other sites may still consider their nodes in sync, so the primary keeps waiting for them (SPEC RS24). */
function withLeaving(node: ServiceState, set: InSyncSet, before: readonly NodeId[]): InSyncSet {
  if (set.voters === undefined) return set
  const leaving = before.filter((id) => siteOf(node, id) !== node.self.site && !awaitedIn(set).includes(id))
  return leaving.length === 0 ? set : { ...set, leaving }
}

/** Without its ticket, a site changes no set, because another site may have a primary (SPEC RS20). */
function holdsTicketOf(
  node: ServiceState,
  service: ServiceConfig,
  assignment: Assignment | undefined,
  now: Instant,
): boolean {
  const ticket = node.tickets.get(service.ticket)
  if (ticket === undefined || !needsTicket(node, service.ticket)) return true
  const isCurrent =
    assignment === undefined
      ? ticket.gainedAt !== undefined
      : ticketStatusOf(assignment.epoch) === ticket.epoch
  return isCurrent && holdsTicket(node, ticket, now)
}

function situationsOf({ config, ordered, view }: ServiceState): readonly ServiceInView[] {
  if (view === undefined) return []
  return config.services.flatMap((service) => {
    const record = ordered.services.find((each) => each.service === service.name)
    return service.replicas !== true || record === undefined ? [] : [{ service, record, view }]
  })
}

/** The operator accepted the loss for this set, and for no later one. */
function afterLoss({ lossAccepted }: ServiceRecord, set: InSyncSet | undefined): SetContent | undefined {
  if (lossAccepted === undefined || lossAccepted.set !== (set?.number ?? noSet)) return undefined
  return { nodes: [lossAccepted.node], joining: [], floor: noPosition }
}

/** Conditions that must persist before a set is ordered or a primary is chosen. */
export function timedConditionsOfReplicas(node: ServiceState): readonly TimedCondition[] {
  return situationsOf(node).flatMap((situation) => {
    const { service, record, view } = situation
    if (isWithoutTicket(node, service)) return []
    const set = setOf(node, service)
    const assignment = currentAssignment(record, view)
    if (assignment === undefined || set === undefined) return awaitedPositions(node, situation) ?? []
    const primary = reportedBy(view, service, assignment.owner)?.primary
    if (primary?.epoch !== assignment.epoch) return []
    return joinCandidates(node, { service, view, set }, primary).filter(({ wait }) => wait > 0)
  })
}

/** The set that comes with an assignment: the new primary, and the nodes that can follow it (SPEC RS8). */
export function setForAssignment(
  node: ServiceState,
  name: InSyncSet["service"],
  primary: NodeId,
): InSyncSet | undefined {
  const situation = situationsOf(node).find(({ service }) => service.name === name)
  if (situation === undefined) return undefined
  const { service, view } = situation
  if (view.assigning.has(name)) return view.settling.get(name)
  const set = setOf(node, service)
  // Nodes of other sites report no position. They stay, and leave if they do not follow (SPEC RS10).
  const isPresent = (id: NodeId) => isPresentElsewhere(node, id)
  const valid = hasLapsed(node, service, set) ? undefined : set
  const far = service.otherSites === undefined ? [] : (valid?.nodes.filter(isPresent) ?? [])
  const following = [primary, ...followersOf(node, situation, primary), ...far]
  const detached = valid && detachedPredecessor(node, situation, valid, primary, following)
  const nodes = [...new Set([...following, ...(detached ?? [])])]
  const floor = valid?.floor ?? noPosition
  const number = numberAfter(node, situation, set)
  const history = valid === undefined ? newHistory(node, service) : valid.history
  const scope = { ...scopeOf(node, service), ...(history && { history }) }
  const next = {
    service: name,
    number,
    nodes,
    joining: [],
    floor,
    ...(detached && { detached }),
    ...forksAfter(valid, floor),
    ...scope,
  }
  // Another site may have accepted a loss since the last epoch, in a set that no other voter has stored.
  const ticket = node.tickets.get(service.ticket)
  const before = ticket === undefined || isOfThisGrant(node, ticket, set) ? awaitedIn(set) : service.nodes
  return withLeaving(node, { ...next, ...rulesAfter(node, service, set) }, before)
}

/** The last primary has all that it sent to the new one, and stays if writes need it (SPEC RS40.2). */
function detachedPredecessor(
  node: ServiceState,
  situation: ServiceInView,
  { nodes: [last], epoch }: InSyncSet,
  primary: NodeId,
  following: readonly NodeId[],
): readonly NodeId[] | undefined {
  const { service } = situation
  if (last === undefined || last === primary || epoch === undefined) return undefined
  const isNeeded = missingReplicas(service, { nodes: following.filter((id) => id !== last) }) > 0
  const isInvited = siteOf(node, last) === node.self.site || service.otherSites !== undefined
  const hasAll =
    positionOf(node, situation, primary)?.epoch === epoch && dataOn(node, situation, last) !== "lost"
  return isNeeded && isInvited && hasAll && mayBeDetached(node, service, last) ? [last] : undefined
}

/** Higher than every number that a quorate membership has used before (SPEC RS5). */
function numberAfter(
  node: ServiceState,
  { service, view }: Pick<ServiceInView, "service" | "view">,
  set: InSyncSet | undefined,
): string {
  const { number = noSet } = set ?? {}
  const ticket = needsTicket(node, service.ticket) ? node.tickets.get(service.ticket) : undefined
  const ticketEpoch = Math.max(ticket?.epoch ?? 0, ticketEpochOf(number))
  const ofRing = `${Math.max(node.ordered.voiceEpoch, view.voice.epoch)}.${view.ring.sequence}.1`
  const first = ticketEpoch > 0 ? `${ticketEpoch}.${ofRing}` : ofRing
  if (compareSetNumbers(first, number) > 0) return first
  const parts = number.split(".")
  return [...parts.slice(0, -1), Number(parts.at(-1)) + 1].join(".")
}

/** Orders the sets, which the memo has by now if the membership needs the witness. */
export function orderSets(step: ServiceStep, sets: readonly InSyncSet[]): void {
  if (sets.length === 0 || ringVersion(step.node) < keepsInSyncSets) return
  for (const set of sets) {
    if (!beginAct(step.node, `in-sync:${set.service}`)) continue
    noteSettling(step.node, set)
    order(step, { kind: "in-sync", set })
  }
}

/** The set is ordered and not delivered yet, so nothing else is decided on the old one. */
export function noteSettling(node: ServiceState, set: InSyncSet | undefined): void {
  if (set !== undefined)
    updateView(node, ({ settling }) => ({ settling: withEntry(settling, set.service, set) }))
}
