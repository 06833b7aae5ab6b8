/**
 * Decides the next in-sync set of each service with replicas: the list of nodes that have every acknowledged
 * write, and so may be promoted (SPEC RS4, RS8, RS17, RS24). Runs on the coordinator (Pacemaker: DC).
 *
 * Patroni keeps such a list in etcd. Here the coordinator *orders* each set, that is, sends it in the ring's
 * total order, and each member stores it on disk. Any later quorate membership of this site shares a member
 * with this one, or reads the witness's checkpoint (the *memo*), so it finds the set with the highest number.
 * Other sites are not on this ring. One site at a time holds the *ticket*, the right to run the service, as
 * in Booth. Only that site decides sets, and the others store copies, which may lag.
 *
 * No acknowledged write is lost because of one rule: a write is acknowledged only when every node that any
 * site could still promote has it. Each kind of change keeps that rule:
 *
 * - A running primary starts to wait for a node before the set includes it. It stops waiting only after the
 *   set without that node has been delivered (`join-and-leave.ts`).
 * - A new primary comes from the last set, and is assigned together with a new one. It acknowledges nothing
 *   until all nodes of the new set have its first write, and with that all earlier ones.
 * - Another site could win the ticket with an older set, so its nodes leave in two steps. A set first lists
 *   them as `leaving`, and the primary still waits for them. The next set drops them, once a majority of the
 *   ticket's *voters* (its sites and the witness) has stored the first. A new holder asks enough voters to
 *   overlap that majority, so it learns that those nodes must not be promoted (`set-reports.ts`).
 * - A service's first sets, and those of older agents, name no `voters`, and nodes leave them in one step. A
 *   new holder then promotes nothing until it has the last set of the site that made the newest known one. If
 *   there was a ticket epoch (a term of holding it) in between, it needs those of all other sites.
 *
 * The first set of a service has no predecessor to rely on (`candidates.ts`). After that, only an operator
 * can give up the guarantee, in two ways. `service accept-loss` reduces the set to a node of the operator's
 * choice; under a forced quorum, it also lets nodes leave without the voters. And a set *lapses*, that is, no
 * longer vouches for the data, when its service is removed or gets another data directory. `candidates.ts`
 * then compares the data of all nodes, and the next set has only the chosen one.
 *
 * Fields of a set, besides `nodes` (the primary first) and `leaving`:
 *
 * - `joining` nodes are already waited for, but may lack earlier writes and are not promoted.
 * - `detached` lists those of `nodes` that do not replicate. The primary is ordered to acknowledge no write
 *   at all while there is one (`instance.ts`), so they miss none. They occur with `alone = "wait"`, the
 *   setting that blocks writes anyway while too few replicas are in sync, and during a switchover.
 * - `predecessor` is the primary before a switchover, to which the service can return (`predecessor.ts`).
 * - `floor` is a position (a primary's epoch and an offset) that all its nodes have reached.
 * - `history` numbers the lines of the data's descent. It rises when the data may go back on purpose, as
 *   after an accepted loss, so that positions recorded before then no longer bar a promotion (`marks.ts`).
 * - `forks` says where the last primaries were promoted (`data-checks.ts`).
 * - `epoch` identifies the primary's assignment. `voters` names the ticket's voters when the set was made.
 *
 * A *view* is the current membership at this site. `setOf` is the set that this site has agreed on, and
 * `newestSet` also considers what other sites and the witness report. `awaitedIn` lists a set's in-sync,
 * joining and leaving nodes: all that writes wait for.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { Instant, NodeId } from "../../../../protocol/units.ts"
import { keepsInSyncSets } from "../../../../protocol/version.ts"
import { decidesAlone } from "../../quorum/force-rules.ts"
import { beginAct, updateView } from "../../quorum/view.ts"
import { ticketEpochIn } from "../../replicated/activation-epoch.ts"
import { awaitedIn, compareSetNumbers, ticketEpochOf } from "../../replicated/in-sync.ts"
import type { Assignment, ServiceRecord } from "../../replicated/state.ts"
import { order, ringVersion } from "../../ring/token.ts"
import type { InSyncSet } from "../../step/replica.ts"
import { withEntry } from "../../step/step.ts"
import { isPresentElsewhere, isWithoutTicket, newestSet, siteOf } from "../../ticket/in-sync-sites.ts"
import { isOfThisGrant, isOvertaken, isStoredByVoters, mayStore } from "../../ticket/set-reports.ts"
import { hasOlderVoter, isAtVoters, newerOfRemoved, rulesOf } from "../../ticket/set-voters.ts"
import { holdsTicket, needsTicket } from "../../ticket/votes.ts"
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
import {
  awaitedPredecessor,
  joinCandidates,
  mayBeDetached,
  rulesAfter,
  type SetContent,
  whileRunning,
} from "./join-and-leave.ts"
import { newHistory } from "./marks.ts"
import { blockingFor, type Predecessor, predecessorOf } from "./predecessor.ts"
import { asLearnt, mayHaveLeftUnseen } from "./relearnt-set.ts"
import { hasLapsed, noPosition, scopeOf } from "./set-scope.ts"
import { currentAssignment, missingReplicas, noSet, reportedBy, setOf } from "./sets.ts"

/**
 * Returns the sets that the coordinator should order now, and changes nothing itself. They include newer sets
 * that other sites have for a removed service, so that no outdated one is valid if the service returns (SPEC
 * RS26.5).
 */
export function nextSets(node: ServiceState, now: Instant): readonly InSyncSet[] {
  return [...newerOfRemoved(node), ...nextSetsOfServices(node, now)]
}

function nextSetsOfServices(node: ServiceState, now: Instant): readonly InSyncSet[] {
  return replicatedServices(node).flatMap((situation) => {
    const { service, record, view } = situation
    // An assignment is under way, and brings its own set.
    if (view.assigning.has(service.name)) return []
    const underWay = view.settling.get(service.name)
    // A set was ordered and is not delivered yet (it is `settling`). Nothing else is decided until it is.
    // Returning it again does not order it twice (see `orderSets`).
    if (underWay !== undefined) return [underWay]
    const set = setOf(node, service)
    // Another site has reported a newer set, and all members here store that set. That needs no ticket,
    // because it decides nothing new. But a site that is new or has lost its state could store a stale set,
    // and then tell the next holder that no newer one exists. So it first waits until some holder has heard
    // from enough voters to know the newest set (`mayStore`, SPEC RS26.2).
    const newest = newestSet(node, service)
    if (newest !== undefined && newest !== set)
      return mayStore(node, service, newest) ? [asLearnt(node, service, newest)] : []
    const assignment = currentAssignment(record, view)
    // Another site may have a primary by now.
    if (!holdsTicketOf(node, service, assignment, now)) return []
    // The leaving nodes are dropped once a majority of the voters has stored the set that lists them. A
    // quorum that an operator has forced (`decidesAlone`) does not wait for the voters, but only once the
    // operator has also accepted the possible loss of writes for this service.
    if (
      set?.leaving !== undefined &&
      (isStoredByVoters(node, service, set) || (decidesAlone(node) && !needsAcceptedLoss(node, situation)))
    ) {
      const { leaving: _, ...rest } = set
      return [{ ...rest, number: numberAfter(node, situation, set) }]
    }
    // Without a primary, only an accepted loss leads to a new set here. With one, nodes may join or leave an
    // existing set. The first set is never made for a running primary: it comes with an assignment.
    const next =
      assignment === undefined
        ? afterLoss(node, situation, set)
        : set && whileRunning(node, { ...situation, assignment, set }, now)
    // The current set is still right.
    if (next === undefined) return []
    const { nodes, joining, floor, detached = [] } = next
    const number = numberAfter(node, situation, set)
    // `service remove` reduces the set in the same way as an accepted loss, and marks it as final. A final
    // set counts as lapsed, and only records which node goes on outside the cluster (SPEC RS34).
    const isFinal = assignment === undefined ? record.lossAccepted?.isFinal : undefined
    const predecessor =
      assignment && set && awaitedPredecessor({ ...situation, assignment, set: { ...set, floor } })
    // The primary's epoch is recorded because the next assignment needs it to keep this primary in the set.
    const waiting = {
      ...(detached.length > 0 && { detached }),
      ...(predecessor !== undefined && { predecessor }),
      ...(assignment && { epoch: assignment.epoch }),
    }
    // An accepted loss starts a new history, so that positions recorded for the lost data no longer apply.
    const history = assignment === undefined ? newHistory(node, service) : (next.history ?? set?.history)
    // The scope says which data the set is about. It has a digest of the data directories, by which any node
    // can tell that the set has lapsed.
    const scope = { ...scopeOf(node, service), ...(history && { history }), ...(isFinal && { isFinal }) }
    const forks = forksAfter(
      set,
      floor,
      assignment && reportedBy(view, service, assignment.owner)?.primary?.fork,
    )
    const bare = { service: service.name, number, nodes, joining, floor, ...waiting, ...forks, ...scope }
    // A primary runs. Nodes of other sites that it has waited for so far can only become `leaving`.
    // `rulesAfter` adds the set's `voters`, or none while not all of them are able to store sets (SPEC RS29).
    if (assignment !== undefined)
      return [withLeaving(node, { ...bare, ...rulesAfter(node, service, set) }, awaitedIn(set))]
    // A loss was accepted. It is unknown which nodes the other sites consider in sync, so all of theirs
    // become `leaving`. The set names the voters if the last one did, and none of them runs an older release.
    const hasVoters = isAtVoters(node, set) && !hasOlderVoter(node, service)
    return [withLeaving(node, { ...bare, ...rulesOf(node, service, hasVoters) }, service.nodes)]
  })
}

/**
 * Lists as `leaving` the nodes of other sites that are in `before` but not in the new set. Their sites may
 * still consider them in sync, so the primary keeps waiting for them (SPEC RS24).
 */
function withLeaving(node: ServiceState, set: InSyncSet, before: readonly NodeId[]): InSyncSet {
  // The set names no voters: the ticket has one site, or not all voters store sets yet. Nodes may then leave
  // at once, because a new holder waits for this site's last set before it promotes (SPEC RS29).
  if (set.voters === undefined) return set
  const leaving = before.filter((id) => siteOf(node, id) !== node.self.site && !awaitedIn(set).includes(id))
  return leaving.length === 0 ? set : { ...set, leaving }
}

/**
 * Without its ticket, a site changes no set. Another site may have promoted an in-sync node, and an old
 * primary here is harmless only as long as it keeps waiting for that node (SPEC RS20).
 */
function holdsTicketOf(
  node: ServiceState,
  service: ServiceConfig,
  assignment: Assignment | undefined,
  now: Instant,
): boolean {
  const ticket = node.tickets.get(service.ticket)
  // No other site can run the service. Every configured ticket has a record, so a missing record also means a
  // ticket that needs no votes.
  if (ticket === undefined || !needsTicket(node, service.ticket)) return true
  // A primary's epoch begins with the ticket epoch under which it was assigned. If that is not the current
  // one, another site may have held the ticket in between. Without a primary, it is enough that the site
  // holds the ticket now (`gainedAt`). In both cases the votes for it must not have expired (`holdsTicket`).
  const isCurrent =
    assignment === undefined
      ? ticket.gainedAt !== undefined
      : ticketEpochIn(assignment.epoch) === ticket.epoch
  return isCurrent && holdsTicket(node, ticket, now)
}

function replicatedServices({ config, ordered, view }: ServiceState): readonly ServiceInView[] {
  if (view === undefined) return []
  return config.services.flatMap((service) => {
    const record = ordered.services.find((each) => each.service === service.name)
    return service.replicas !== true || record === undefined ? [] : [{ service, record, view }]
  })
}

/**
 * The set after `service accept-loss`. The operator's consent covers one set, and no later one. The floor is
 * reset, because the chosen node may be below it.
 */
function afterLoss(
  node: ServiceState,
  { service, record: { lossAccepted } }: { readonly service: ServiceConfig; readonly record: ServiceRecord },
  set: InSyncSet | undefined,
): SetContent | undefined {
  if (lossAccepted === undefined || lossAccepted.set !== (set?.number ?? noSet)) return undefined
  if (isOvertaken(node, service, lossAccepted)) return undefined
  return { nodes: [lossAccepted.node], joining: [], floor: noPosition }
}

/** Conditions that must last for some time before a node joins or a primary is chosen. */
export function timedConditionsOfReplicas(node: ServiceState): readonly TimedCondition[] {
  return replicatedServices(node).flatMap((situation) => {
    const { service, record, view } = situation
    if (isWithoutTicket(node, service)) return []
    const set = setOf(node, service)
    const assignment = currentAssignment(record, view)
    if (assignment === undefined || set === undefined) return awaitedPositions(node, situation) ?? []
    const primary = reportedBy(view, service, assignment.owner)?.primary
    if (primary?.epoch !== assignment.epoch) return []
    const joins = joinCandidates(node, { service, view, set }, primary).filter(({ wait }) => wait > 0)
    return set.predecessor === undefined ? joins : [...joins, blockingFor(node, situation, set.predecessor)]
  })
}

/**
 * The set that comes with an assignment: the new primary, and the nodes that can follow it (SPEC RS8). The
 * caller has checked that this site may run the service, and that `primary` may be promoted
 * (`candidates.ts`).
 */
export function setForAssignment(
  node: ServiceState,
  name: InSyncSet["service"],
  primary: NodeId,
): InSyncSet | undefined {
  const situation = replicatedServices(node).find(({ service }) => service.name === name)
  // The service has no replicas.
  if (situation === undefined) return undefined
  const { service, view } = situation
  // The assignment is already under way, so its set must not change.
  if (view.assigning.has(name)) return view.settling.get(name)
  const set = setOf(node, service)
  // In a failover, other sites report no positions, so it is unknown whether their in-sync nodes can follow.
  // With `other_sites`, the setting that makes writes wait for other sites, those that are up stay in the
  // set, so that a failed promotion does not evict the only other good copy. They have every acknowledged
  // write, but may lack some that were in flight. That is safe, because the new primary does not count as
  // running until they have caught up or left the set, as any stalled replica does (SPEC RS9, RS24.4).
  const isPresent = (id: NodeId) => isPresentElsewhere(node, id)
  // A lapsed set may describe other data (`set-scope.ts`), so none of its nodes or positions carry over.
  // `followersOf` returns no node in that case either, so the primary is alone in the new set.
  const valid = hasLapsed(node, service, set) ? undefined : set
  const trusted = valid?.nodes.filter((id) => !mayHaveLeftUnseen(node, valid, id)) ?? []
  const far = service.otherSites === undefined ? [] : trusted.filter(isPresent)
  const following = [primary, ...followersOf(node, situation, primary), ...far]
  const predecessor = valid && predecessorOf(node, situation, valid, primary)
  const placed = (place: Predecessor["place"]) => (predecessor?.place === place ? [predecessor.node] : [])
  const needed = (valid && neededLastPrimary(node, situation, valid, primary, following)) ?? []
  const detached = [...new Set([...needed, ...placed("detached")])]
  const nodes = [...new Set([...following, ...detached, ...placed("awaited")])]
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
    ...(detached.length > 0 && { detached }),
    ...(predecessor && { predecessor: predecessor.node }),
    ...forksAfter(valid, floor),
    ...scope,
  }
  const ticket = node.tickets.get(service.ticket)
  // `before` has the nodes that another site might promote. If this site made the last set at its current
  // ticket epoch (`isOfThisGrant`), they are in that set. Otherwise it may be any node, because another site
  // may have accepted a loss in a set that no other voter has stored. Those that the new set omits become
  // `leaving`.
  const before = ticket === undefined || isOfThisGrant(node, ticket, set) ? awaitedIn(set) : service.nodes
  return withLeaving(node, { ...next, ...rulesAfter(node, service, set) }, before)
}

/**
 * Keeps the last primary in the set as detached, if writes would be blocked without it anyway. It can then
 * still be promoted if the new primary fails too. Unlike the other nodes of the set, a detached node does not
 * catch up, so it must already have all that clients can read on the new primary. That includes writes which
 * were in flight and never acknowledged, and which any other absent node may lack. The last primary has them
 * if the new primary's data has its epoch, because they all came from it. No further write is acknowledged
 * while it is detached (SPEC RS40.2, RS40.3).
 */
function neededLastPrimary(
  node: ServiceState,
  situation: ServiceInView,
  { nodes: [last], epoch }: InSyncSet,
  primary: NodeId,
  following: readonly NodeId[],
): readonly NodeId[] | undefined {
  const { service } = situation
  // The last primary is the new one, or its epoch is unknown.
  if (last === undefined || last === primary || epoch === undefined) return undefined
  // Without the last primary, too few replicas would be in sync for any write to be acknowledged.
  const isNeeded = missingReplicas(service, { nodes: following.filter((id) => id !== last) }) > 0
  // A node of another site belongs in the set only if the service has `other_sites`.
  const isInvited = siteOf(node, last) === node.self.site || service.otherSites !== undefined
  // The new primary's data has the last primary's epoch, and the last primary is not known to have lost data.
  // An absent one passes, because its position is checked before it is ever promoted.
  const hasAll =
    positionOf(node, situation, primary)?.epoch === epoch && dataOn(node, situation, last) !== "lost"
  // `mayBeDetached` refuses a node that is known to need a rewind or copy, or could not report that need.
  return isNeeded && isInvited && hasAll && mayBeDetached(node, service, last) ? [last] : undefined
}

/**
 * The number of the next set: `[ticket epoch.]quorum epoch.ring sequence.counter`. It is higher than every
 * number that a quorate membership has used before (SPEC RS5). The quorum epoch orders the memberships of a
 * site. `voiceEpoch` is its last ordered value, and `voice` is the witness's vote for this view.
 */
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
  // The first set of this membership or ticket epoch. Later ones raise the counter.
  if (compareSetNumbers(first, number) > 0) return first
  const parts = number.split(".")
  return [...parts.slice(0, -1), Number(parts.at(-1)) + 1].join(".")
}

/** Orders the sets. If the membership depends on the witness, the caller has stored them in the memo. */
export function orderSets(step: ServiceStep, sets: readonly InSyncSet[]): void {
  // A member that is too old to store sets could not pass one on to a later membership (SPEC RS22). The last
  // set then stays in force, and the primary keeps waiting for its nodes. That can block writes, but loses
  // none. The change is proposed again once that member is upgraded or gone. Meanwhile no member reports its
  // position (`instance.ts`), and without positions no new primary is chosen, with a set of its own.
  if (sets.length === 0 || ringVersion(step.node) < keepsInSyncSets) return
  for (const set of sets) {
    // `beginAct` marks the order as pending, and returns false if a set of this service already is.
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
