/**
 * Keeps a way back during a switchover (SPEC RS41). Pure. A primary that was stopped on purpose stays in the
 * in-sync set as the *predecessor*, until all resources of the service have started on its successor. If the
 * successor fails or dies before then, the service returns like in any failover.
 *
 * The predecessor is an ordinary node of the set, so no write is acknowledged that it lacks. It has to
 * restart as a replica before it can confirm any, which takes longer than a promotion. If the kind can block
 * writes, the predecessor is therefore *detached*: the successor starts without waiting for it, and
 * acknowledges nothing until the predecessor has caught up or left the set. Other kinds wait for it.
 *
 * The predecessor is the primary that wrote the epoch of the set's `floor`. The floor rises only once a
 * successor is running or cannot start otherwise (SPEC RS43), and from then on no set names a predecessor.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { kindNamedBy } from "../../../../protocol/configuration/kind.ts"
import { defaults } from "../../../../protocol/configuration/profiles.ts"
import { type Instant, type Millis, millis, type NodeId } from "../../../../protocol/units.ts"
import { reportsStandings, reportsWaitingCommits } from "../../../../protocol/version.ts"
import { isStoppedEverywhere } from "../../replicated/apply.ts"
import { ringVersion } from "../../ring/token.ts"
import { commitWaits, type InSyncSet, type Position } from "../../step/replica.ts"
import { isDeparting, isPresentElsewhere, newestSet, siteOf } from "../../ticket/in-sync-sites.ts"
import { hasLasted, type TimedCondition } from "../since.ts"
import type { ServiceState } from "../state.ts"
import { dataOn, positionOf, type ServiceInView } from "./candidates.ts"
import { hasNote } from "./instance-notes.ts"
import { setOf } from "./sets.ts"

/** Time in ms for a predecessor to restart and catch up, while a resource may have to write. */
const restartsWithin = millis(5_000)

export interface Predecessor {
  readonly node: NodeId
  /** `outside`: it is not in the set, but may join it like a replica at the primary's site. */
  readonly place: "detached" | "awaited" | "outside"
}

/** The predecessor in the set that follows `set` when `primary` is assigned, if there is one. */
export function predecessorOf(
  node: ServiceState,
  situation: ServiceInView,
  set: InSyncSet,
  primary: NodeId,
): Predecessor | undefined {
  const { service } = situation
  // If a successor has failed, the next one inherits its predecessor.
  const id = set.predecessor ?? stoppedOnPurpose(node, situation, set)
  if (id === undefined || id === primary || !service.nodes.includes(id)) return undefined
  if (!set.nodes.includes(id) || dataOn(node, situation, id) === "lost") return { node: id, place: "outside" }
  const isLocal = siteOf(node, id) === node.self.site
  const isHere = isPresent(node, id)
  // With `other_sites`, writes are to survive the loss of a site from the first one on, so they wait for it.
  const isDetached =
    (isLocal || (isHere && service.otherSites === undefined)) &&
    mayDetachPredecessor(node, service, set, positionOf(node, situation, primary))
  return { node: id, place: isDetached ? "detached" : isHere ? "awaited" : "outside" }
}

/** The last primary, if it was running, and neither failed nor vanished. */
function stoppedOnPurpose(
  node: ServiceState,
  { service, record, view }: ServiceInView,
  { nodes: [last], epoch, floor }: InSyncSet,
): NodeId | undefined {
  if (epoch !== floor.epoch) return undefined
  if (siteOf(node, last) === node.self.site) {
    // A doubt about the owner (SPEC S2.2) lasts from the return of a node until the next assignment. It
    // concerns only absent nodes, because each member reports for itself.
    const doubt = record.doubt && last !== undefined && !view.members.includes(last)
    return isStoppedEverywhere({ ...record, doubt }) && record.failed === undefined ? last : undefined
  }
  const ticket = node.tickets.get(service.ticket)
  return ticket !== undefined && ticket.releasedEpoch >= ticket.epoch - 1 ? last : undefined
}

/**
 * Whether a primary that is promoted at `position` may start without waiting for the predecessor. Clients can
 * then read all of its data, so the predecessor must have that already. It does if it wrote that data.
 */
export function mayDetachPredecessor(
  node: ServiceState,
  service: ServiceConfig,
  { floor }: InSyncSet,
  position: Position | undefined,
): boolean {
  const mayDetach = canBlockWrites(node, service) && ringVersion(node) >= reportsStandings
  return mayDetach && position?.epoch === floor.epoch
}

/**
 * Whether the successor `primary` stops blocking writes for a predecessor that has not caught up. That ends
 * the way back, so it is done only for a commit that waits: a later resource may have to write in order to
 * start.
 */
export function isInTheWay(
  node: ServiceState,
  situation: ServiceInView,
  { predecessor, primary }: { readonly predecessor: NodeId; readonly primary: NodeId },
  now: Instant,
): boolean {
  if (!hasLasted(node, blockingFor(node, situation, predecessor), now)) return false
  if (!mayFollow(node, situation.service, predecessor) || ringVersion(node) < reportsWaitingCommits)
    return true
  return hasNote(node, situation.service, primary, commitWaits)
}

/** How long a promoted successor blocks writes for its predecessor in any case. */
export function blockingFor(node: ServiceState, { service }: ServiceInView, id: NodeId): TimedCondition {
  return { what: `predecessor:${service.name}`, wait: timeToRestart(node, service, id) }
}

/**
 * How long a starting successor waits for this node, if it is a predecessor that cannot be detached.
 * Undefined otherwise, and RS10 applies.
 */
export function patienceForPredecessor(
  node: ServiceState,
  service: ServiceConfig,
  id: NodeId,
): Millis | undefined {
  // Another site also releases the ticket when its primary has failed, and a failover must not wait longer.
  if (siteOf(node, id) !== node.self.site) return undefined
  const isStarting = node.activations.get(service.name)?.phase === "starting"
  const isAwaited = isStarting && setOf(node, service)?.predecessor === id && !canBlockWrites(node, service)
  return isAwaited ? timeToRestart(node, service, id) : undefined
}

function timeToRestart(node: ServiceState, service: ServiceConfig, id: NodeId): Millis {
  const patience = millis(service.patience ?? defaults.patience)
  return mayFollow(node, service, id) ? millis(Math.max(restartsWithin, patience)) : patience
}

function mayFollow(node: ServiceState, service: ServiceConfig, id: NodeId): boolean {
  return isPresent(node, id) && !isDeparting(node, service, id)
}

function canBlockWrites({ kinds }: ServiceState, { resources: [first] }: ServiceConfig): boolean {
  return kindNamedBy(first, kinds)?.replicas?.canBlockWrites === true
}

/**
 * Whether a successor is taking a service over from this node. A departing agent then stays a little longer,
 * because the members change the set faster while they do not need the witness. No safety depends on it.
 */
export function isBeingSucceeded(node: ServiceState): boolean {
  const { config, ordered, view, self } = node
  return config.services.some((service) => {
    const set = service.replicas === true ? newestSet(node, service) : undefined
    if (set?.predecessor === self.id) return set.nodes.includes(self.id)
    const isWanted = ordered.services.some(
      (each) => each.service === service.name && each.wanted === "running",
    )
    const isSuccessor = (id: NodeId) => view?.members.includes(id) === true && !view.departing.includes(id)
    return isWanted && set?.nodes[0] === self.id && set.nodes.slice(1).some(isSuccessor)
  })
}

/** Whether the node is a member, here or at its own site. */
export function isPresent(node: ServiceState, id: NodeId): boolean {
  return node.view?.members.includes(id) === true || isPresentElsewhere(node, id)
}
