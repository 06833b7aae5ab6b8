/**
 * The coordinator maintains the in-sync set of each service with replicas (SPEC RS4, RS8, RS10, RS17). Pure,
 * except that it records which sets were ordered.
 *
 * A node joins in two steps: first the primary waits for it as well, then the set has it. A node leaves in
 * one, and the primary waits for it until that set is delivered. So at every instant the primary waits for
 * all nodes of every set that may be known anywhere.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { type Instant, millis, type NodeId } from "../../../../protocol/units.ts"
import { reportsStandings } from "../../../../protocol/version.ts"
import type { View } from "../../quorum/state.ts"
import { awaitedIn } from "../../replicated/in-sync.ts"
import type { ReplicaReport } from "../../replicated/messages.ts"
import type { Assignment } from "../../replicated/state.ts"
import { ringVersion } from "../../ring/token.ts"
import { belowMark, type InSyncSet } from "../../step/replica.ts"
import { isDeparting, isPresentElsewhere, orderedMove, siteOf } from "../../ticket/in-sync-sites.ts"
import {
  hasOlderVoter,
  isAtVoters,
  mayWaitForOtherSites,
  type Rules,
  rulesOf,
} from "../../ticket/set-voters.ts"
import { isStoredAt, mayNameVoters } from "../../ticket/set-reports.ts"
import { hasLasted, type TimedCondition } from "../since.ts"
import type { ServiceState } from "../state.ts"
import type { ServiceInView } from "./candidates.ts"
import { hasNote } from "./instance-notes.ts"
import { historyOfOpen } from "./marks.ts"
import { missingReplicas, promotabilityOf, reportedBy } from "./sets.ts"

/** Time in ms that a flapping replica, or one that was not asked, has to follow before it joins. */
const steadyFor = millis(5_000)

export type SetContent = Pick<InSyncSet, "nodes" | "joining" | "floor" | "history" | "detached">

interface Running extends ServiceInView {
  readonly assignment: Assignment
  readonly set: InSyncSet
}

export function whileRunning(node: ServiceState, running: Running, now: Instant): SetContent | undefined {
  const { service, view, assignment, set } = running
  const { owner, epoch } = assignment
  const reported = reportedBy(view, service, owner)
  if (reported?.primary?.epoch !== epoch || !set.nodes.includes(owner)) return undefined
  const isOpen = view.phases.get(owner)?.get(service.name)?.phase === "running"
  const { primary } = reported
  const { confirming } = primary
  const wasDetached = (member: NodeId) => set.detached?.includes(member) === true
  // Without `other_sites`, a node there is in the set only while the ticket is about to move (SPEC RS21).
  const next = orderedMove(node, service.ticket)
  const isNear = (member: NodeId) =>
    mayWaitForOtherSites(node, service) || [node.self.site, next].includes(siteOf(node, member))
  const isWaitedFor = (member: NodeId) =>
    (wasDetached(member) ? isReady(node, service, primary, member) : confirming.includes(member)) &&
    !hasNote(node, service, member, belowMark) &&
    isNear(member) &&
    !isDeparting(node, service, member)
  const most = next === undefined ? (service.synchronous ?? set.nodes.length) : set.nodes.length
  const waitedFor = ofEachSite(
    node,
    set.nodes.filter((member) => member !== owner && isWaitedFor(member)),
    most,
  )
  // No data is replaced before the floor has this epoch (SPEC RS38), which a detached node prevents.
  const needsFloor =
    set.floor.epoch !== epoch &&
    service.nodes.some((id) => promotabilityOf(node, service, id, epoch) === "unusable")
  // A node that has not confirmed the first write may lack something that clients will read (SPEC RS9).
  const detached = set.nodes
    .filter((member) => member !== owner && !waitedFor.includes(member) && (isOpen || wasDetached(member)))
    .filter((member) => !needsFloor && isNear(member) && mayBeDetached(node, service, member, epoch))
    .slice(0, missingReplicas(service, { nodes: [owner, ...waitedFor] }))
  const nodes = set.nodes.filter((member) => [owner, ...waitedFor, ...detached].includes(member))
  if (nodes.length < set.nodes.length || detached.join() !== (set.detached ?? []).join())
    return { ...set, nodes, detached, joining: [] }
  if (set.joining.some((member) => !isWaitedFor(member) || !isStoring(node, service, member)))
    return { ...set, joining: [] }
  const isInEffect = reported.set === set.number
  // From its first write on, the new primary's epoch is in the data of all in-sync nodes (SPEC RS9).
  const raisesFloor = isOpen && detached.length === 0
  const floor = raisesFloor ? reported.position : set.floor
  // Another membership ordered the set, and it may never have been delivered to the primary.
  if (!isInEffect && !isOfThisRing(set, view)) return set
  // Writes wait for a leaving node, and each new set would prolong that. If they do not, others may join.
  if (set.leaving !== undefined && !isInEffect) return undefined
  if (set.joining.length > 0) {
    if (!isInEffect) return undefined
    if (!set.joining.every((id) => isStoredAt(node, service, set, siteOf(node, id)))) return undefined
    return { nodes: [...nodes, ...set.joining], joining: [], floor, detached }
  }
  const rules = rulesAfter(node, service, set)
  if (isInEffect && (rules.voters !== set.voters || rules.witness !== set.witness)) return set
  const followers = joinCandidates(node, running, primary).filter(
    (each) => each.wait === 0 || hasLasted(node, each, now),
  )
  const successors =
    next === undefined
      ? []
      : confirming.filter((id) => siteOf(node, id) === next && isReady(node, service, primary, id))
  const wanted = [...waitedFor, ...followers.map(({ member }) => member)]
  const admitted = ofEachSite(node, wanted, service.synchronous ?? service.nodes.length)
  const joining = [...new Set([...admitted, ...successors])].filter(
    (id) => !awaitedIn(set).includes(id) && isWaitedFor(id) && isStoring(node, service, id),
  )
  if (joining.length > 0) return { ...set, joining }
  if (!raisesFloor || !isInEffect) return undefined
  const history = historyOfOpen(node, service, set, epoch) ?? set.history
  return set.floor.epoch !== epoch || history !== set.history ? { ...set, floor, history } : undefined
}

type PrimaryView = NonNullable<ReplicaReport["primary"]>

/** The replica has caught up, and its own node says that it could be promoted (SPEC RS39). */
function isReady(node: ServiceState, service: ServiceConfig, primary: PrimaryView, id: NodeId): boolean {
  if (!primary.confirming.includes(id) || primary.unconnected?.includes(id)) return false
  return ["promotable", "not-asked"].includes(promotabilityOf(node, service, id, primary.epoch))
}

/** Data in the set is never replaced, so the node has to be able to report that it must be (SPEC RS40). */
export function mayBeDetached(node: ServiceState, service: ServiceConfig, id: NodeId, epoch = ""): boolean {
  if (ringVersion(node) < reportsStandings || !service.nodes.includes(id)) return false
  if (hasNote(node, service, id, belowMark)) return false
  const standing = promotabilityOf(node, service, id, epoch)
  return standing === "not-asked" ? siteOf(node, id) === node.self.site : standing !== "unusable"
}

/**
 * Whether the node's site can store the set in which it joins (SPEC RS24.5). Otherwise the node would stay
 * joining, and no other node could join. A site outside the ticket reports no set.
 */
function isStoring(node: ServiceState, { name, ticket }: ServiceConfig, id: NodeId): boolean {
  const site = siteOf(node, id)
  if (site === node.self.site) return true
  const { words = [], epoch, hasOlderAgent } = node.tickets.get(ticket) ?? {}
  const hasWord = words.some((word) => word.voter === site && word.service === name && word.epoch === epoch)
  // The heartbeats of older agents stand in for set reports (SPEC RS29).
  const reported = site && node.sites.get(site)?.replicas.get(name)
  const isOlder =
    reported !== undefined &&
    (reported.counts === undefined || hasOlderAgent === true) &&
    orderedMove(node, ticket) === site
  return (hasWord || isOlder) && isPresentElsewhere(node, id)
}

function isOfThisRing({ number }: InSyncSet, { ring }: View): boolean {
  return number.split(".").at(-2) === String(ring.sequence)
}

/** Replicas that follow but are not in sync, each with how long it must follow before it joins. */
export function joinCandidates(
  node: ServiceState,
  { service, view, set }: Pick<Running, "service" | "view" | "set">,
  primary: PrimaryView,
): readonly (TimedCondition & { readonly member: NodeId })[] {
  const isFar = (id: NodeId) =>
    mayWaitForOtherSites(node, service) && isPresentElsewhere(node, id) && isStoring(node, service, id)
  const outside = service.nodes.filter(
    (id) => !set.nodes.includes(id) && (view.members.includes(id) || isFar(id)),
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
function ofEachSite(node: ServiceState, ids: readonly NodeId[], most: number): readonly NodeId[] {
  return ids.filter(
    (id, index) =>
      ids.slice(0, index).filter((each) => siteOf(node, each) === siteOf(node, id)).length < most,
  )
}

/** The next set names the voters while all of them keep sets, or writes wait for another site (SPEC RS29). */
export function rulesAfter(node: ServiceState, service: ServiceConfig, set: InSyncSet | undefined): Rules {
  if (!isAtVoters(node, set)) return rulesOf(node, service, set !== undefined && mayNameVoters(node, service))
  const waitsForOtherSite = awaitedIn(set).some((id) => siteOf(node, id) !== node.self.site)
  return rulesOf(node, service, waitsForOtherSite || !hasOlderVoter(node, service))
}
