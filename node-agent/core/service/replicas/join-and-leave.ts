/**
 * Decides which replicas join or leave the in-sync set while a primary runs (SPEC RS4, RS10, RS40). The set
 * lists the nodes that have every acknowledged write, and only they may be promoted. The coordinator
 * (Pacemaker: DC) calls this. `next-set.ts` then *orders* the result: it sends it to all members in the
 * ring's total order. The members store a set before it is *delivered*, and a primary acts only on delivered
 * sets.
 *
 * A replica that stalls must leave, or commits would hang. One that has caught up should join. The primary
 * reports which replicas keep up (`confirming`), but that is only policy. Safety lies in one rule: no write
 * is acknowledged without a node that anyone could still promote. Each kind of change keeps that rule:
 *
 * - A node joins in two steps. A first set lists it as `joining`: the primary waits for it, but it may not be
 *   promoted. The primary reports that set as *in effect* once commits wait for the node and the node has all
 *   earlier writes. Only then does a second set list the node as in sync.
 * - A node of this site leaves in one step. The primary waits for it until the set without it is delivered.
 *   Any later quorate membership finds that set, on a member's disk or at the witness.
 * - A node of another site leaves in two steps, because its site is not on this ring. `next-set.ts` lists it
 *   as `leaving`, and the primary waits for it until a majority of the ticket's voters has stored that set.
 *   The *ticket* is the right of one site to run the service. Its *voters* are its sites and the witness.
 * - With the setting `alone = "wait"`, writes block while too few replicas are in sync. A failed replica may
 *   then stay in the set as `detached`. While the set lists such a node, the primary acknowledges nothing at
 *   all, so the node misses nothing. Writes resume under a set that drops the node or waits for it again.
 * - During a switchover, the last primary may stay as detached in the same way (`predecessor.ts`).
 *
 * A set also has a `floor`: a position that all its nodes have reached. A node that is later found below it
 * has lost data, and is not promoted. A position is a primary's *epoch*, which identifies its assignment, and
 * an offset. A primary is *open* once all in-sync nodes have its first write, which contains that epoch.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { type Instant, millis, type NodeId } from "../../../../protocol/units.ts"
import { reportsStandings } from "../../../../protocol/version.ts"
import type { View } from "../../quorum/state.ts"
import { awaitedIn } from "../../replicated/in-sync.ts"
import type { ReplicaReport } from "../../replicated/messages.ts"
import type { Assignment } from "../../replicated/state.ts"
import { ringVersion } from "../../ring/token.ts"
import { belowMark, commitWaits, type InSyncSet } from "../../step/replica.ts"
import { isDeparting, isPresentElsewhere, orderedMove, siteOf } from "../../ticket/in-sync-sites.ts"
import { isStoredAt, mayNameVoters } from "../../ticket/set-reports.ts"
import {
  hasOlderVoter,
  isAtVoters,
  mayWaitForOtherSites,
  type Rules,
  rulesOf,
} from "../../ticket/set-voters.ts"
import { hasLasted, type TimedCondition } from "../since.ts"
import type { ServiceState } from "../state.ts"
import type { ServiceInView } from "./candidates.ts"
import { hasNote } from "./instance-notes.ts"
import { historyOfOpen } from "./marks.ts"
import { isInTheWay, mayDetachPredecessor } from "./predecessor.ts"
import { hasUnusableReplica, missingReplicas, promotabilityOf, reportedBy, shortfallOf } from "./sets.ts"

/** Time in ms that a flapping replica, or one that was not asked, has to follow before it joins. */
const steadyFor = millis(5_000)

export type SetContent = Pick<InSyncSet, "nodes" | "joining" | "floor" | "history" | "detached">

interface RunningService extends ServiceInView {
  readonly assignment: Assignment
  readonly set: InSyncSet
}

/**
 * The content of the next set, or undefined if the current one stays. Makes one change at a time, and
 * removals come first because writes wait for them. Returning `set` orders it again under a new number.
 * `next-set.ts` has checked that this site holds the ticket.
 */
export function whileRunning(
  node: ServiceState,
  running: RunningService,
  now: Instant,
): SetContent | undefined {
  const { service, view, assignment, set } = running
  const { owner, epoch } = assignment
  const reported = reportedBy(view, service, owner)
  // The primary is outside the set, because another node has taken over from it (SPEC RS3.1).
  if (!set.nodes.includes(owner)) return undefined
  const isOpen = hasStarted(running)
  // The primary has not reported yet, or is silent, so its view of the replicas is stale (SPEC RS10.1).
  if (reported?.primary?.epoch !== epoch) return isOpen ? withoutPredecessor(running) : undefined
  const { primary } = reported
  const { confirming } = primary
  const wasDetached = (member: NodeId) => set.detached?.includes(member) === true
  // The setting `other_sites` makes writes wait for nodes of other sites too. Without it, such a node is in
  // the set only while the ticket is about to move to its site, or has just left it (SPEC RS21, RS41).
  const moveTarget = orderedMove(node, service.ticket)
  const predecessor = awaitedPredecessor(running)
  const isInvited = (member: NodeId) =>
    member === predecessor ||
    mayWaitForOtherSites(node, service) ||
    [node.self.site, moveTarget].includes(siteOf(node, member))
  // A node stays if it keeps up, has not reported data below a position that all in-sync nodes are known to
  // have had (`belowMark`), is at a site that may be in the set, and is not shutting down. A detached node
  // has to qualify like a joining one. It needs no joining step, because nothing was acknowledged without it.
  const isWaitedFor = (member: NodeId) =>
    (wasDetached(member) ? isReady(node, service, primary, member) : confirming.includes(member)) &&
    !hasNote(node, service, member, belowMark) &&
    isInvited(member) &&
    !isDeparting(node, service, member)
  // `synchronous` limits how many replicas of each site are waited for. No node is dropped for that limit
  // while the ticket is about to move.
  const most = moveTarget === undefined ? (service.synchronous ?? set.nodes.length) : set.nodes.length
  const waitedFor = firstOfEachSite(
    node,
    set.nodes.filter((member) => member !== owner && isWaitedFor(member)),
    most,
  )
  // A replica that needs a rewind or copy (it is `unusable`) gets it only once the floor has this epoch (SPEC
  // RS38). A detached node would keep the floor from rising, so none is kept while such a replica waits.
  const needsFloor = set.floor.epoch !== epoch && hasUnusableReplica(node, service, epoch)
  // Failed nodes stay as detached, but only as many as are missing before writes can go on
  // (`missingReplicas`, which is 0 without `alone = "wait"`). None becomes detached before the primary is
  // open, because it may lack something that clients will read (SPEC RS9).
  const needed = set.nodes
    .filter((member) => member !== owner && !waitedFor.includes(member) && (isOpen || wasDetached(member)))
    .filter((member) => !needsFloor && isInvited(member) && mayBeDetached(node, service, member, epoch))
    .slice(0, missingReplicas(service, { nodes: [owner, ...waitedFor] }))
  // The predecessor stays as detached while it does not keep up, until the service has started (SPEC RS41).
  const isWayBack = (member: NodeId) =>
    member === predecessor &&
    !waitedFor.includes(member) &&
    (wasDetached(member) || mayDetachPredecessor(node, service, set, primary.fork)) &&
    !isInTheWay(node, running, { predecessor: member, primary: owner }, now)
  const detached = set.nodes.filter((member) => needed.includes(member) || isWayBack(member))
  const nodes = set.nodes.filter((member) => [owner, ...waitedFor, ...detached].includes(member))
  // A node leaves, becomes detached or is waited for again. Any join starts over.
  if (nodes.length < set.nodes.length || detached.join() !== (set.detached ?? []).join())
    return { ...set, nodes, detached, joining: [] }
  // A joining node has failed, or its site can no longer store the set. A set that lists the node as in sync
  // may be on some absent member's disk, so the primary waits for it until this newer one is delivered.
  if (set.joining.some((member) => !isWaitedFor(member) || !canSiteStoreSet(node, service, member)))
    return { ...set, joining: [] }
  // The primary reports the number of the last set in effect, and a position that all its nodes have reached.
  const isInEffect = reported.set === set.number
  // From its first write on, the new primary's epoch is in the data of all in-sync nodes (SPEC RS9). A
  // detached node receives nothing, so the floor must not rise while there is one. The new floor is used
  // below only if the set is in effect.
  const isDeadlocked = needsFloor && primary.blocksStart === true && hasToWrite(node, running, now)
  const raisesFloor = (isOpen || isDeadlocked) && detached.length === 0
  const floor = raisesFloor ? reported.position : set.floor
  // Another membership ordered the set, and it may never have been delivered to the primary. A primary acts
  // only on delivered sets, so this one is ordered again (SPEC RS6).
  if (!isInEffect && !isOfThisRing(set, view)) return set
  // The primary waits for `leaving` nodes until a majority of the voters has stored this very set. While such
  // a node holds up writes, the set is not in effect, and a new one would only start that wait again.
  if (set.leaving !== undefined && !isInEffect) return undefined
  // Second step of joining. It needs the first one in effect at the primary, and stored at the node's own
  // site, which must know that this data is no longer to be replaced (SPEC RS24.5).
  if (set.joining.length > 0) {
    if (!isInEffect) return undefined
    if (!set.joining.every((id) => isStoredAt(node, service, set, siteOf(node, id)))) return undefined
    return { nodes: [...nodes, ...set.joining], joining: [], floor, detached }
  }
  const rules = rulesAfter(node, service, set)
  // The ticket's voters, or the witness's ability to store sets, are no longer as the set records them. It is
  // ordered again with the same nodes, and `next-set.ts` fills in those fields.
  if (isInEffect && (rules.voters !== set.voters || rules.witness !== set.witness)) return set
  // Replicas outside the set that have kept up for long enough.
  const followers = joinCandidates(node, running, primary).filter(
    (each) => each.wait === 0 || hasLasted(node, each, now),
  )
  // Before the ticket moves, the ready replicas at its target join at once, and regardless of `synchronous`.
  const successors =
    moveTarget === undefined
      ? []
      : confirming.filter((id) => siteOf(node, id) === moveTarget && isReady(node, service, primary, id))
  const wanted = [...waitedFor, ...followers.map(({ member }) => member)]
  const admitted = firstOfEachSite(node, wanted, service.synchronous ?? service.nodes.length)
  const joining = [...new Set([...admitted, ...successors])].filter(
    (id) => !awaitedIn(set).includes(id) && isWaitedFor(id) && canSiteStoreSet(node, service, id),
  )
  // First step of joining.
  if (joining.length > 0) return { ...set, joining }
  // No node joins or leaves, so only the floor or the history could change. Both wait until the primary's
  // reported position is known to be on all in-sync nodes.
  if (!raisesFloor || !isInEffect) return undefined
  // A new primary has opened, so the floor rises to its epoch. Or the set needs a new `history`: the number
  // that makes the positions which this primary announces outrank all earlier ones (`marks.ts`).
  const history = historyOfOpen(node, service, set, epoch) ?? set.history
  return set.floor.epoch !== epoch || history !== set.history ? { ...set, floor, history } : undefined
}

/** Whether all resources of the service have started on the primary's node. */
function hasStarted({ service, view, assignment }: RunningService): boolean {
  return view.phases.get(assignment.owner)?.get(service.name)?.phase === "running"
}

/**
 * Whether a resource may be waiting for a commit in order to start. That commit waits for a replica, so the
 * replica's rewind or copy cannot wait for the start (SPEC RS43). A predecessor gets its time first, because
 * a new floor ends the way back.
 */
function hasToWrite(node: ServiceState, running: RunningService, now: Instant): boolean {
  const { predecessor } = running.set
  const primary = running.assignment.owner
  return predecessor === undefined
    ? hasNote(node, running.service, primary, commitWaits)
    : isInTheWay(node, running, { predecessor, primary }, now)
}

/** The set's predecessor, until its successor has started or has raised the floor (SPEC RS41, RS43). */
export function awaitedPredecessor(running: RunningService): NodeId | undefined {
  const { set, assignment } = running
  return hasStarted(running) || set.floor.epoch === assignment.epoch ? undefined : set.predecessor
}

/**
 * Drops a detached predecessor, unless writes would be blocked without it too. Clients are waiting by now, so
 * this is done without the primary's first report, which may take a whole interval (SPEC RS41.3).
 */
function withoutPredecessor({ service, set }: RunningService): SetContent | undefined {
  const { predecessor, detached = [] } = set
  if (predecessor === undefined || !detached.includes(predecessor) || shortfallOf(service, set) > 0)
    return undefined
  const isOther = (id: NodeId) => id !== predecessor
  return { ...set, nodes: set.nodes.filter(isOther), detached: detached.filter(isOther), joining: [] }
}

type PrimaryView = NonNullable<ReplicaReport["primary"]>

/**
 * Whether the replica has caught up, and its own node does not object to its joining (SPEC RS39). This is
 * policy: the two steps of joining ensure that it has all writes. `unconnected` replicas have not caught up.
 * They are listed as confirming only because their time to connect has not run out.
 *
 * A node's *standing* is its own report on its replica: `promotable`, `unusable` (it needs a rewind or copy),
 * `unknown` (there is no current report), or `not-asked` (it cannot report, because of an older agent or
 * maintenance). A node that was not asked passes, but has to follow for some time first (`joinCandidates`).
 */
function isReady(node: ServiceState, service: ServiceConfig, primary: PrimaryView, id: NodeId): boolean {
  if (!primary.confirming.includes(id) || primary.unconnected?.includes(id)) return false
  return ["promotable", "not-asked"].includes(promotabilityOf(node, service, id, primary.epoch))
}

/**
 * The data of a node in the set is never replaced, so a detached node that needs a rewind or copy could block
 * writes for good. A node therefore stays as detached only if it can report that need, and has not done so
 * (SPEC RS40). An `unknown` standing passes, because a node that is down reports when it returns.
 */
export function mayBeDetached(node: ServiceState, service: ServiceConfig, id: NodeId, epoch = ""): boolean {
  // Older agents know no detached nodes, and a node that was taken off the service never returns.
  if (ringVersion(node) < reportsStandings || !service.nodes.includes(id)) return false
  // Its data lacks writes that were acknowledged.
  if (hasNote(node, service, id, belowMark)) return false
  const standing = promotabilityOf(node, service, id, epoch)
  // Older agents at this site were ruled out above. So a node of this site that was not asked is in
  // maintenance, and reports once that ends. A node of another site may have an older agent, which never
  // will.
  return standing === "not-asked" ? siteOf(node, id) === node.self.site : standing !== "unusable"
}

/**
 * Whether the node's site can store the set in which it joins (SPEC RS24.5). Otherwise the node would stay
 * joining, and no other node could join. A site shows this with its *set report* (`words` in the state): with
 * each ticket vote, it names the newest set that it has stored.
 */
function canSiteStoreSet(node: ServiceState, { name, ticket }: ServiceConfig, id: NodeId): boolean {
  const site = siteOf(node, id)
  if (site === node.self.site) return true
  const { words = [], epoch, hasOlderAgent } = node.tickets.get(ticket) ?? {}
  const hasSetReport = words.some(
    (word) => word.voter === site && word.service === name && word.epoch === epoch,
  )
  // Set reports are not available if either site has an older agent. The other site's heartbeats then lack
  // `counts`, or this site has noted `hasOlderAgent`. Heartbeats stand in for the reports in that case, but
  // only while the ticket is about to move to the other site (SPEC RS29).
  const reported = site && node.sites.get(site)?.replicas.get(name)
  const isOlder =
    reported !== undefined &&
    (reported.counts === undefined || hasOlderAgent === true) &&
    orderedMove(node, ticket) === site
  return (hasSetReport || isOlder) && isPresentElsewhere(node, id)
}

/**
 * Whether this membership ordered the set. The last but one part of a set's number is the ring's sequence.
 */
function isOfThisRing({ number }: InSyncSet, { ring }: View): boolean {
  return number.split(".").at(-2) === String(ring.sequence)
}

/** Replicas that follow but are not in sync, each with how long it must follow before it joins. */
export function joinCandidates(
  node: ServiceState,
  { service, view, set }: Pick<RunningService, "service" | "view" | "set">,
  primary: PrimaryView,
): readonly (TimedCondition & { readonly member: NodeId })[] {
  const isInvitedElsewhere = (id: NodeId) =>
    (mayWaitForOtherSites(node, service) || id === set.predecessor) &&
    isPresentElsewhere(node, id) &&
    canSiteStoreSet(node, service, id)
  const outside = service.nodes.filter(
    (id) => !set.nodes.includes(id) && (view.members.includes(id) || isInvitedElsewhere(id)),
  )
  const joinsAtOnce = (id: NodeId) =>
    ringVersion(node) >= reportsStandings &&
    promotabilityOf(node, service, id, primary.epoch) === "promotable" &&
    primary.flapping?.includes(id) !== true
  return outside
    .filter((member) => isReady(node, service, primary, member) && !isDeparting(node, service, member))
    .map((member) => ({
      member,
      what: `steady:${service.name}:${member}`,
      wait: joinsAtOnce(member) ? millis(0) : steadyFor,
    }))
}

/** The first `most` nodes of each site. */
function firstOfEachSite(node: ServiceState, ids: readonly NodeId[], most: number): readonly NodeId[] {
  return ids.filter(
    (id, index) =>
      ids.slice(0, index).filter((each) => siteOf(node, each) === siteOf(node, id)).length < most,
  )
}

/**
 * Whether the next set names the ticket's voters, so that a majority of them must store it before a node of
 * another site is dropped. Sets begin to name them once every voter is known to store sets (`mayNameVoters`).
 * If the current set names them (`isAtVoters`), the next one does too, unless a voter runs an older release
 * and no write waits for another site. A new holder of the ticket then has to hear from this site itself
 * before it promotes (SPEC RS29).
 */
export function rulesAfter(node: ServiceState, service: ServiceConfig, set: InSyncSet | undefined): Rules {
  if (!isAtVoters(node, set)) return rulesOf(node, service, set !== undefined && mayNameVoters(node, service))
  const waitsForOtherSite = awaitedIn(set).some((id) => siteOf(node, id) !== node.self.site)
  return rulesOf(node, service, waitsForOtherSite || !hasOlderVoter(node, service))
}
