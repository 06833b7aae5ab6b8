/**
 * Decides whether a planned stop of a primary waits for it to prepare (SPEC RS14.3).
 *
 * A database flushes its buffers when it shuts down, and no client can write meanwhile. So when the service
 * is about to move, or its node goes into standby or shuts its agent down, `instance.ts` tells the primary to
 * do that work (PostgreSQL: a checkpoint) while it still accepts writes. The stop is put off until the
 * primary reports that it is prepared, but for no longer than `preparedWithin`.
 *
 * This only shortens the outage of a switchover. Commits still wait for the in-sync replicas meanwhile, and a
 * primary that loses its quorum or ticket is stopped at once, prepared or not. So a mistake here makes a
 * switchover slower, and loses no write.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { type Instant, millis, type NodeId, type ServiceName } from "../../../../protocol/units.ts"
import type { Assignment, ServiceRecord } from "../../replicated/state.ts"
import { isDeparting, isPresentElsewhere, moveOf } from "../../ticket/in-sync-sites.ts"
import type { TimedCondition } from "../since.ts"
import type { ServiceState } from "../state.ts"
import { currentAssignment, reportedBy, setOf } from "./sets.ts"

/**
 * Time limit in ms for the preparation. An agent that shuts down allows 30 s more than its services need to
 * stop (`departure.ts`), and the preparation may use half of that.
 */
export const preparedWithin = millis(15_000)

/**
 * Whether the primary on `owner` is to stop: its ticket or service moves, or its node stands by or leaves.
 */
export function isAboutToEnd(
  node: ServiceState,
  { service, preferred }: ServiceRecord,
  owner: NodeId,
): boolean {
  const { config, ordered, view } = node
  if (view === undefined) return false
  const ticket = config.services.find(({ name }) => name === service)?.ticket
  if (ticket !== undefined && moveOf(node, ticket) !== undefined) return true
  const isMoved = preferred !== undefined && preferred !== owner && view.members.includes(preferred)
  return isMoved || ordered.standby?.includes(owner) === true || view.departing.includes(owner)
}

/** The wait for the primary's preparation, with its time limit. Undefined if the stop need not wait. */
export function preparationOf(
  node: ServiceState,
  service: ServiceConfig,
  record: ServiceRecord,
  { owner, epoch }: Assignment,
): TimedCondition | undefined {
  if (service.replicas !== true || node.view === undefined || !isAboutToEnd(node, record, owner))
    return undefined
  const isRunning = node.view.phases.get(owner)?.get(service.name)?.phase === "running"
  const primary = reportedBy(node.view, service, owner)?.primary
  // The primary is not running, has sent no report for this assignment (it may be dead), or is prepared.
  if (!isRunning || primary?.epoch !== epoch || primary.isPrepared === true) return undefined
  return { what: `prepare:${service.name}`, wait: preparedWithin }
}

/**
 * Whether this node, whose agent is shutting down, puts off the stop of its primary so that it can prepare.
 * The wait ends at `until` at the latest.
 */
export function preparesToLeave(
  node: ServiceState,
  name: ServiceName,
  now: Instant,
  until: Instant,
): boolean {
  const { config, ordered, self, view, membership } = node
  const service = config.services.find((each) => each.name === name)
  const record = ordered.services.find((each) => each.service === name)
  if (service?.replicas !== true || record === undefined || view === undefined) return false
  const assignment = currentAssignment(record, view)
  // The ring is re-forming, this node is not the primary, or its time is up.
  if (membership.kind !== "operational" || assignment?.owner !== self.id || now >= until) return false
  const { nodes = [] } = setOf(node, service) ?? {}
  const isSuccessor = (id: NodeId) =>
    id !== self.id &&
    (view.members.includes(id) || isPresentElsewhere(node, id)) &&
    !isDeparting(node, service, id)
  // No in-sync node could take over, so there is no switchover to shorten.
  if (!nodes.some(isSuccessor)) return false
  // The preparation begins only when the members have learnt that this node leaves, so the stop waits for
  // that first.
  return !view.departing.includes(self.id) || preparationOf(node, service, record, assignment) !== undefined
}

/** All preparations that are under way, so that the coordinator can measure how long each has lasted. */
export function preparations(node: ServiceState): readonly TimedCondition[] {
  return node.config.services.flatMap((service) => {
    const record = node.ordered.services.find((each) => each.service === service.name)
    const assignment = record && node.view && currentAssignment(record, node.view)
    if (assignment === undefined || record === undefined || assignment.revoked) return []
    return preparationOf(node, service, record, assignment) ?? []
  })
}
