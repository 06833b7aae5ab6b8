/**
 * Finds out whether a new status would tell its watchers anything: hooks, history, pages and resources.
 *
 * A node is *at rest* while nothing is missing or under way, so that the passing of time changes nothing but
 * ages. If it stays at rest, and its state changes only in measurements and renewals, the last status still
 * holds. Any field that is not listed here counts as a change. Requests for the status do not depend on
 * this, because they get a new one.
 */
import type { Instant } from "../../../protocol/units.ts"
import { coldUntil } from "../../core/quorum/force-rules.ts"
import { hasQuorum } from "../../core/quorum/rights.ts"
import type { ServiceRecord } from "../../core/replicated/state.ts"
import type { NodeState } from "../../core/state.ts"
import { isSameApartFrom, type Routine } from "../../core/step/derived.ts"
import { ticketStatus } from "../../core/ticket/reports/status.ts"
import { needsTicket } from "../../core/ticket/votes.ts"
import { mayBeAwake } from "../../core/ticket/waking.ts"
import { isAlive } from "../../status/report/links.ts"

/** The state of a node at rest. The result is not affected by later steps. */
export type Rest = Readonly<Record<string, unknown>>

/** Undefined if the node is not at rest. */
export function restOf(node: NodeState, now: Instant): Rest | undefined {
  if (node.membership.kind !== "operational" || node.leaving !== "no" || !hasQuorum(node, now))
    return undefined
  if (node.forced !== undefined || node.configuration.settledAt !== undefined) return undefined
  // The forecast counts down the wait of agents that have just started.
  if (now < coldUntil(node)) return undefined
  for (const peer of node.peers.values()) if (!isAlive(node, peer)) return undefined
  for (const { flapping } of node.steadiness.values()) if (flapping !== undefined) return undefined
  const links = [...node.links.peers.values()].flatMap((peer) => peer.links.filter((link) => !link.isMissing))
  if (links.some(({ level, size }) => level !== "up" || (size?.misses ?? 0) > 0)) return undefined
  const tickets = [...node.tickets.values()]
    .filter(({ ticket }) => needsTicket(node, ticket))
    .map((state) => ({ ...ticketStatus(node, state, now), isAwake: mayBeAwake(node, state.ticket, now) }))
  if (tickets.some(({ held, holder_heard }) => !held && !holder_heard)) return undefined
  if (!node.ordered.services.every((record) => isSettled(node, record))) return undefined
  const directions = links.map(({ incoming, peerReport }) => `${incoming} ${peerReport?.state}`)
  return { ...node, tickets, ring: node.ring?.id, links: { directions, unfit: node.links.unfit } }
}

/** The service runs, or it is not meant to run at this site. */
function isSettled({ view, sites }: NodeState, { service, assignment, wanted }: ServiceRecord): boolean {
  if (assignment !== undefined)
    return !assignment.revoked && view?.phases.get(assignment.owner)?.get(service)?.phase === "running"
  return wanted === "stopped" || [...sites.values()].some(({ active }) => active.has(service))
}

export function isSameRest(before: Rest, now: Rest): boolean {
  return isSameApartFrom(before, now, routine)
}

const measurements: Routine = {
  cpuLoadPercent: true,
  memoryPressurePercent: true,
  clockDeviationMicros: true,
  lateness: true,
}

/** A condition that cannot be judged, such as a clock without a daemon, begins again with each sample. */
const unrated: Routine = { since: true }

/** The fields that keep changing in an idle node. */
const routine: Routine = {
  steppedAt: true,
  wall: true,
  actedAt: true,
  nextRequest: true,
  nextWanHeartbeat: true,
  health: measurements,
  peers: { health: { ...measurements, services: true }, nextHello: true, nextProbe: true },
  activations: { right: { deadline: true, written: true, writtenAt: true } },
  conditions: { configuration: unrated, clock: unrated, adjustment: unrated, rate: unrated },
  ownPaths: { sent: true },
  ordered: { number: true },
  watchdog: { nextFeed: true },
  view: { voice: { deadline: true, grantedAt: true } },
  tickets: { remaining_ms: true },
  sites: { heard: true, bound: { until: true } },
} satisfies { readonly [part in keyof NodeState]?: Routine | true }
