/**
 * The order in which services of a site start (SPEC S28). `revocation.ts` has the order of their stops.
 */

import type { ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { Instant, ServiceName } from "../../../../protocol/units.ts"
import type { View } from "../../quorum/state.ts"
import { isInMaintenance } from "../../replicated/apply.ts"
import type { ServiceRecord } from "../../replicated/state.ts"
import { isTermsOpen } from "../../ticket/edited-services.ts"
import { moveOf } from "../../ticket/in-sync-sites.ts"
import { holdsTicket, isForeignTicket, needsTicket } from "../../ticket/votes.ts"
import type { ServiceState } from "../state.ts"
import type { Reason } from "./reasons.ts"

/** Whether the service should run at this site now, as far as operators and tickets decide. */
export function isExpectedHere(node: ServiceState, record: ServiceRecord, now: Instant): boolean {
  const ticket = node.config.services.find(({ name }) => name === record.service)?.ticket
  const state = ticket === undefined ? undefined : node.tickets.get(ticket)
  if (state === undefined || record.wanted === "stopped") return false
  if (record.mode === "manual" && !record.summoned && record.assignment === undefined) return false
  if (isForeignTicket(node, state.ticket)) return false
  return !needsTicket(node, state.ticket) || holdsTicket(node, state, now)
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
    return record !== undefined && !isRunning(record, view) && isAwaited(node, name, now)
  })
}

/** Whether services that start after this one wait for it (SPEC S28.1). */
export function isAwaited(node: ServiceState, name: ServiceName, now: Instant): boolean {
  const record = node.ordered.services.find(({ service }) => service === name)
  return record !== undefined && isExpectedHere(node, record, now) && !isInMaintenance(node.ordered, name)
}

/** Services that must be running before this one starts, and that stop after it. */
export function prerequisitesOf({ after = [], onlyWith = [] }: ServiceConfig): readonly ServiceName[] {
  return onlyWith.length === 0 ? after : [...after, ...onlyWith]
}

/** The services that this one follows by `only_with`, directly or not, and that follow no other. */
export function leadersOf(config: ClusterConfig, follower: string): readonly ServiceName[] {
  const { onlyWith = [] } = config.services.find(({ name }) => name === follower) ?? {}
  return config.services.flatMap(({ name }) => {
    if (!onlyWith.includes(name)) return []
    const further = leadersOf(config, name)
    return further.length > 0 ? further : [name]
  })
}

function isRunning({ service, assignment }: ServiceRecord, { phases }: View): boolean {
  return assignment !== undefined && phases.get(assignment.owner)?.get(service)?.phase === "running"
}

/** What keeps the service from starting at this site, whichever nodes are eligible. */
export function reasonNotToStart(
  node: ServiceState,
  service: ServiceConfig,
  record: ServiceRecord,
): Reason | undefined {
  if (isInMaintenance(node.ordered, service.name)) return { code: "maintenance" }
  if (isTermsOpen(node, service)) return { code: "configuration-spreading" }
  if (record.wanted === "stopped") return { code: "stopped-by-operator" }
  if (moveOf(node, service.ticket) !== undefined) return { code: "ticket-moving" }
  return record.mode === "manual" && !record.summoned ? { code: "manual" } : undefined
}

/** The services that start after this one, directly or through other services. */
export function laterThan({ services }: ClusterConfig, name: ServiceName): ReadonlySet<ServiceName> {
  const later = new Set([name])
  for (const earlier of later)
    for (const service of services) if (prerequisitesOf(service).includes(earlier)) later.add(service.name)
  later.delete(name)
  return later
}
