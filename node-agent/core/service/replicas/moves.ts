/**
 * The wait of a ticket's move for a replica at the target site to join the in-sync set (SPEC RS21.1). The
 * primary keeps running meanwhile. Without a time limit, the move could take place days after the command.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { millis, type SiteId } from "../../../../protocol/units.ts"
import { mayContinueAt, orderedMove } from "../../ticket/in-sync-sites.ts"
import type { TimedCondition } from "../since.ts"
import type { ServiceState } from "../state.ts"
import { currentAssignment } from "./sets.ts"

/** Time in ms. `quorumbeat ticket move` waits a little longer, so it reports the cancellation. */
const joinedWithin = millis(50_000)

/** The target of the move, while it has no in-sync replica of this service and the primary is here. */
export function awaitedReplicaSite(node: ServiceState, service: ServiceConfig): SiteId | undefined {
  const to = service.replicas === true ? orderedMove(node, service.ticket) : undefined
  if (to === undefined || node.view === undefined || mayContinueAt(node, service, to)) return undefined
  const record = node.ordered.services.find((each) => each.service === service.name)
  return record && currentAssignment(record, node.view)?.revoked === false ? to : undefined
}

export function awaitsReplica({ name }: ServiceConfig): TimedCondition {
  return { what: `replica-for-move:${name}`, wait: joinedWithin }
}

/** All such waits, so that the coordinator can measure how long each has lasted. */
export function awaitedReplicas(node: ServiceState): readonly TimedCondition[] {
  return node.config.services
    .filter((each) => awaitedReplicaSite(node, each) !== undefined)
    .map(awaitsReplica)
}
