/**
 * The order in which services of a site start (SPEC S28). `placement.ts` has the order in which they stop.
 *
 * It is there for the services and not for safety: a right that ends stops a service whatever runs beside it.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { Instant, ServiceName } from "../../../../protocol/units.ts"
import type { View } from "../../quorum/state.ts"
import { isInMaintenance } from "../../replicated/apply.ts"
import type { ServiceRecord } from "../../replicated/state.ts"
import { hasMandate, needsMandate } from "../../ticket/votes.ts"
import type { ServiceState } from "../state.ts"

/** Whether the service should run at this site now, as far as operators and tickets decide. */
export function isExpectedHere(node: ServiceState, record: ServiceRecord, now: Instant): boolean {
  const ticket = node.config.services.find(({ name }) => name === record.service)?.ticket
  const state = ticket === undefined ? undefined : node.tickets.get(ticket)
  if (state === undefined || record.wanted === "stopped") return false
  if (record.mode === "manual" && !record.summoned && record.assignment === undefined) return false
  return !needsMandate(node, state.ticket) || hasMandate(node, state, now)
}

/** A service that has to run before this one starts; undefined if there is none. */
export function startsAfter(
  node: ServiceState,
  { after = [] }: ServiceConfig,
  view: View,
  now: Instant,
): ServiceName | undefined {
  return after.find((name) => {
    const record = node.ordered.services.find(({ service }) => service === name)
    if (record === undefined || isRunning(record, view)) return false
    return isExpectedHere(node, record, now) && !isInMaintenance(node.ordered, name)
  })
}

/** Whether the service starts only once the other one runs, and so stops before it. */
export function startsWith({ after, onlyWith }: ServiceConfig, other: ServiceName): boolean {
  return (after?.includes(other) ?? false) || (onlyWith?.includes(other) ?? false)
}

function isRunning({ service, assignment }: ServiceRecord, { phases }: View): boolean {
  return assignment !== undefined && phases.get(assignment.owner)?.get(service)?.phase === "running"
}
