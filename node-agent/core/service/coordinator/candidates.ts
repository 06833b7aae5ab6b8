/**
 * Which nodes are able to run a service, and which of them gets it (SPEC S10, S13, S16, S18, S19).
 *
 * Pure: decided from the ordered state, the reports of the members, and the configuration.
 */

import type { ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { defaults } from "../../../../protocol/configuration/profiles.ts"
import { dependentsOf } from "../../../../protocol/configuration/stop-times.ts"
import { elapsed, type Instant, type NodeId, type ServiceName } from "../../../../protocol/units.ts"
import type { View } from "../../quorum/state.ts"
import { failuresOn } from "../../replicated/apply.ts"
import { expectedObstacleIn, obstacleIn } from "../../replicated/cause.ts"
import type { ReportedPhase } from "../../replicated/messages.ts"
import type { ServiceRecord } from "../../replicated/state.ts"
import { bestOf, flawOn, unpassedOn } from "../checks/results.ts"
import { missingOn } from "../clones.ts"
import { handicapOf, mostReachable } from "../pointers/reach.ts"
import { furthestOf, replicaObstacle, type ServiceInView } from "../replicas/candidates.ts"
import { primaryHere } from "../replicas/sets.ts"
import type { TimedCondition } from "../since.ts"
import type { ServiceState } from "../state.ts"
import { pauseOf } from "./failures.ts"
import { isBeingFenced } from "./fence-calls.ts"
import { lacksOn, minorObstacle, mostComplete } from "./incomplete.ts"
import type { ExcludedNode, Exclusion, Reason } from "./reasons.ts"

/** What the placements of all services have in common in one step of the coordinator. */
export interface Round {
  /** Services that the coordinator is about to assign, each with its node. */
  readonly planned: ReadonlyMap<ServiceName, NodeId>
  /** A member that is about to be fenced. */
  readonly condemned: NodeId | undefined
  readonly now: Instant
  /** Only in a plan, where fencing is taken as done and no failback is due. */
  readonly assumed?: Assumptions
}

export interface Assumptions {
  /** Stands in for the reports of the replicas, which a plan cannot foresee. */
  readonly dataObstacle: (service: ServiceName, member: NodeId) => Exclusion | undefined
}

export type Candidacy = Round & ServiceInView

/**
 * Among the nodes that `bestAmong` leaves, the operator's choice comes first, then the node on which the
 * service is restarted.
 *
 * Next is the node with the fewest failures; ties go to the first in the configuration. Nodes that have
 * reached the migration threshold, or that expect an obstacle, are tried only if no other node is eligible.
 */
export function targetOf(node: ServiceState, candidacy: Candidacy): NodeId | undefined {
  const { service, record } = candidacy
  const possible = service.nodes.filter((member) => obstacleOf(node, candidacy, member) === undefined)
  const preferable = possible.filter((member) => !isPassedOver(candidacy, member))
  const furthest = furthestOf(node, candidacy, preferable.length > 0 ? preferable : possible)
  const able = bestAmong(node, candidacy, furthest)
  if (record.preferred !== undefined && able.includes(record.preferred)) return record.preferred
  const again = restartedOn(service, record)
  if (again !== undefined && able.includes(again)) return again
  return [...able].sort((a, b) => failuresOn(record, a) - failuresOn(record, b))[0]
}

/** Ranks by preferred checks, then by being reachable, then by preferred resources (SPEC PT11, MR5). */
function bestAmong(node: ServiceState, candidacy: Candidacy, members: readonly NodeId[]): readonly NodeId[] {
  const checked = bestOf(candidacy.service, candidacy.view, members)
  return mostComplete(candidacy, mostReachable(node, candidacy, checked))
}

/** Whether the node that would get the service can run more of its preferred resources (SPEC MR5). */
export function hasMoreCompleteNode(node: ServiceState, candidacy: Candidacy, owner: NodeId): boolean {
  const { name, nodes } = candidacy.service
  const lacks = lacksOn(candidacy, owner)
  if (lacks === 0 || isHeldByManualMode(node, name)) return false
  const able = nodes.filter((each) => each === owner || isAble(node, candidacy, each))
  return bestAmong(node, candidacy, able).some(
    (each) => lacksOn(candidacy, each) < lacks && allowsDependents(node.config, name, each),
  )
}

/** The node where a monitor found a resource failed, until that node exceeds the `restart_limit`. */
function restartedOn(service: ServiceConfig, record: ServiceRecord): NodeId | undefined {
  if (record.failed === undefined) return undefined
  const { node, resource } = record.failed
  const limit = service.resources.find(({ name }) => name === resource)?.restartLimit ?? 0
  return failuresOn(record, node) <= limit ? node : undefined
}

/** Whether it is worth stopping the service, so that this node takes over. */
export function isAble(node: ServiceState, candidacy: Candidacy, member: NodeId): boolean {
  // It would miss the last WAL, so the old primary would start again, and stop again (SPEC RS14).
  if (primaryHere(node, candidacy.service, candidacy.record)?.unconnected?.includes(member)) return false
  return obstacleOf(node, candidacy, member) === undefined && !isPassedOver(candidacy, member)
}

/**
 * A service that may stay where it is moves only to a node that passes all its checks (SPEC CK8), on which
 * clients could reach it (PT11), and on which it would lose no preferred resource (MR5).
 */
export function isFit(node: ServiceState, candidacy: Candidacy, member: NodeId): boolean {
  if (handicapOf(node, candidacy, member) > 0 || minorObstacle(candidacy, member) !== undefined) return false
  return isAble(node, candidacy, member) && flawOn(candidacy.service, candidacy.view, member) === undefined
}

function isPassedOver({ service, record, view }: Candidacy, member: NodeId): boolean {
  const reported = view.phases.get(member)?.get(service.name)
  if (reported !== undefined && expectedObstacleIn(reported) !== undefined) return true
  return failuresOn(record, member) >= thresholdOf(service)
}

/** Why the node is not eligible for the service, or undefined if it is. Shown in `status`. */
export function obstacleOf(node: ServiceState, candidacy: Candidacy, member: NodeId): Exclusion | undefined {
  return (
    obstacleBesideData(node, candidacy, member) ??
    replicaObstacle(node, candidacy, member) ??
    candidacy.assumed?.dataObstacle(candidacy.service.name, member)
  )
}

/** Like `obstacleOf`, for a move. The migration threshold counts too, and outlasts a backoff. */
export function obstacleToMove(
  node: ServiceState,
  candidacy: Candidacy,
  member: NodeId,
): Exclusion | undefined {
  const { service, record } = candidacy
  const obstacle = obstacleOf(node, candidacy, member)
  if (obstacle !== undefined && obstacle.code !== "backing-off") return obstacle
  const minor = minorObstacle(candidacy, member)
  if (minor !== undefined) return minor
  if (failuresOn(record, member) < thresholdOf(service)) return obstacle
  const isLastResort = record.assignment === undefined && targetOf(node, candidacy) === member
  return isLastResort ? undefined : { code: "at-threshold", service: service.name }
}

/** The view as it would be once every node has met the obstacle that it expects. For forecasts only. */
export function withExpectedObstacles(view: View): View {
  const met = (reported: ReportedPhase): ReportedPhase =>
    reported.expected === undefined ? reported : { ...reported, ...expectedObstacleIn(reported) }
  const phases = [...view.phases].map(
    ([member, all]) => [member, new Map([...all].map(([name, each]) => [name, met(each)]))] as const,
  )
  return { ...view, phases: new Map(phases) }
}

/** Like `obstacleOf`, but ignores the state of the node's data. */
export function obstacleBesideData(
  node: ServiceState,
  candidacy: Candidacy,
  member: NodeId,
): Exclusion | undefined {
  const { service, record, view, now } = candidacy
  if (!service.nodes.includes(member)) return { code: "not-allowed" }
  if (!view.members.includes(member)) return { code: "offline" }
  if (view.departing.includes(member)) return { code: "leaving" }
  if (isBeingRemoved(view, member)) return { code: "being-removed" }
  if (member === candidacy.condemned || isBeingFenced(node, member)) return { code: "being-fenced" }
  if (node.ordered.standby?.includes(member)) return { code: "standby" }
  const failures = failuresOn(record, member)
  const left = elapsed(now, pauseOf(node, service.name, member))
  if (failures > 0 && left > 0) return { code: "backing-off", failures, seconds: Math.ceil(left / 1_000) }
  const reported = view.phases.get(member)?.get(service.name)
  if (reported?.phase !== "stopped") return { code: "stop-unconfirmed" }
  const rival = rivalOn(node, candidacy, member)
  if (rival !== undefined) return { code: "anti-affinity", service: rival.name }
  const missing = missingOn(service, view, member)
  if (missing !== undefined) return { code: "colocation", service: missing }
  // Each attempt to promote a replica may shrink the in-sync set, so a hopeless one is not made (SPEC CO7.1).
  const isHopeless = service.replicas === true && reported.expected?.cause === "no-carrier"
  const obstacle = isHopeless ? expectedObstacleIn(reported) : obstacleIn(reported)
  if (obstacle !== undefined) return { code: "unable", detail: obstacle.detail }
  return service.require && unpassedOn(view, member, service.require)
}

/**
 * A service that has anti-affinity with this one, and that is assigned to the member, is about to be, or is
 * not reported as stopped there.
 */
function rivalOn(
  node: ServiceState,
  { service, view, planned }: Candidacy,
  member: NodeId,
): ServiceConfig | undefined {
  const rivals = rivalsOf(node.config, service)
  if (rivals.length === 0) return undefined
  const phases = view.phases.get(member)
  const incarnation = view.incarnations.get(member)
  const owned = node.ordered.services.filter(
    ({ assignment }) => assignment?.owner === member && assignment.incarnation === incarnation,
  )
  return rivals.find(
    ({ name }) =>
      owned.some((each) => each.service === name) ||
      planned.get(name) === member ||
      phases?.get(name)?.phase !== "stopped",
  )
}

/** A cache, because every placement needs this for each service and each member. */
const knownRivals = new WeakMap<ClusterConfig, Map<ServiceName, readonly ServiceConfig[]>>()

function rivalsOf(config: ClusterConfig, service: ServiceConfig): readonly ServiceConfig[] {
  const known = knownRivals.get(config) ?? new Map<ServiceName, readonly ServiceConfig[]>()
  const rivals = known.get(service.name) ?? config.services.filter((other) => areApart(service, other))
  knownRivals.set(config, known.set(service.name, rivals))
  return rivals
}

/**
 * Whether a proposed configuration no longer has the node.
 *
 * Such a node gets no service, because a node that was removed is not fenced for any service (SPEC LC2).
 */
function isBeingRemoved({ joint }: View, member: NodeId): boolean {
  return joint?.layout.voters.every(({ node }) => node !== member) ?? false
}

/** Whether `anti_affinity` of one of the two services names the other (SPEC S18). */
function areApart(service: ServiceConfig, other: ServiceConfig): boolean {
  if (service.name === other.name) return false
  return (
    (service.antiAffinity?.includes(other.name) ?? false) ||
    (other.antiAffinity?.includes(service.name) ?? false)
  )
}

/**
 * The node that the service fails back to (SPEC S19), and how long that node must be eligible first.
 *
 * Undefined if the service stays where it is.
 */
export function failbackOf(
  node: ServiceState,
  candidacy: Candidacy,
  owner: NodeId,
): (TimedCondition & { readonly to: NodeId }) | undefined {
  const { service, record } = candidacy
  const { failbackAfter: wait, nodes, name } = service
  if (wait === undefined || record.preferred === owner || isHeldByManualMode(node, name)) return undefined
  const earlier = nodes
    .slice(0, Math.max(0, nodes.indexOf(owner)))
    .filter((each) => allowsDependents(node.config, name, each))
  const to = earlier.find((each) => isFit(node, candidacy, each) && failuresOn(record, each) === 0)
  return to === undefined ? undefined : { to, wait, what: `failback:${name}:${to}` }
}

/** Whether a move would leave a manual service down: this one, or one that runs only with it (SPEC S13). */
export function isHeldByManualMode({ config, ordered }: ServiceState, name: ServiceName): boolean {
  const manual = ordered.services.filter(
    ({ mode, assignment }) => mode === "manual" && assignment !== undefined,
  )
  const held = new Set(manual.map(({ service }) => service))
  for (const each of held)
    for (const companion of config.services.find((service) => service.name === each)?.onlyWith ?? [])
      held.add(companion)
  return held.has(name)
}

/** Dependents stop when the service leaves (SPEC S38), so a failback must not leave them without a node. */
function allowsDependents({ services }: ClusterConfig, service: ServiceName, member: NodeId): boolean {
  const dependents = dependentsOf(services, service)
  return services.every(({ name, nodes }) => !dependents.includes(name) || nodes.includes(member))
}

/** The failure count at which a node is avoided, as long as another node is eligible. */
export function thresholdOf({ migrationThreshold }: ServiceConfig): number {
  return migrationThreshold ?? defaults.migrationThreshold
}

/** Why no node of the site is eligible to run the service. */
export function noNodeAble(node: ServiceState, candidacy: Candidacy): Reason {
  const excluded = obstaclesHere(node, candidacy)
  for (const each of excluded) {
    // The conflict excludes every node, so it is stated once, about a node that has data.
    if (each.code === "conflicting-data")
      return { code: each.code, excluded: [{ ...each, node: each.nodes[0] ?? each.node }] }
  }
  return { code: "no-eligible-node", excluded }
}

/** The reason why each of the service's nodes at this site is excluded. */
export function obstaclesHere(node: ServiceState, candidacy: Candidacy): readonly ExcludedNode[] {
  return node.config.nodes.flatMap(({ id, name, site }) => {
    if (site !== node.self.site || !candidacy.service.nodes.includes(id)) return []
    const obstacle = obstacleOf(node, candidacy, id)
    return obstacle === undefined ? [] : [{ node: name, ...obstacle }]
  })
}

export function candidacyOf(node: ServiceState, name: ServiceName, now: Instant): Candidacy | undefined {
  const service = node.config.services.find((each) => each.name === name)
  const record = node.ordered.services.find((each) => each.service === name)
  const { view } = node
  if (service === undefined || record === undefined || view === undefined) return undefined
  return { service, record, view, planned: view.assigning, condemned: undefined, now }
}
