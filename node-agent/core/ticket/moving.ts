/**
 * How long a site keeps renewing a ticket that an operator is moving to another site (SPEC M11.8).
 *
 * A ticket is the right of one site to run some services, as in Booth. In a move, the site stops those
 * services and then releases the ticket, so that the next site can start them without fencing. Stopping takes
 * time, so the ticket is renewed meanwhile. But a stop that fails or hangs must not block the move for ever.
 * So the renewals end when no service is left that can still stop, or when the services' stop timeouts have
 * passed.
 *
 * Neither renewing nor giving up can let two sites run a service. While the site renews the ticket, no other
 * site gets it. If the renewals end before the site can release the ticket, it expires, and the next site
 * fences as it would after a crash.
 */

import { dependentsOf, stopTimeOf } from "../../../protocol/configuration/stop-times.ts"
import {
  elapsed,
  type Instant,
  type Millis,
  millis,
  type NodeId,
  type ServiceName,
  type Ticket,
} from "../../../protocol/units.ts"
import { failedStopsMax } from "../quorum/state.ts"
import { moveOf } from "./in-sync-sites.ts"
import type { TicketsState } from "./state.ts"

/**
 * Time in ms on top of the stops. It covers the preparation of a database's primary for the move (SPEC RS14).
 */
const moveMargin = 30_000

interface TimedMove {
  /** The key under which the membership (`view.since`) notes when the wait began. */
  readonly what: string
  readonly wait: Millis
}

/**
 * The coordinator times each move, because the process that stops services may itself be missing or stalled,
 * and then reports no failed stop.
 */
export function timedMoves(node: TicketsState): readonly TimedMove[] {
  const moving = [...node.tickets.keys()].filter((ticket) => moveOf(node, ticket) !== undefined)
  return moving.map((ticket) => timedMove(node, ticket))
}

function timedMove({ config }: TicketsState, ticket: Ticket): TimedMove {
  const services = config.services.filter((service) => service.ticket === ticket)
  return { what: `ticket-move:${ticket}`, wait: millis(stopTimeOf(services) + moveMargin) }
}

/** Whether a member still has a service of the ticket whose stop is worth waiting for. */
export function isStopping(node: TicketsState, ticket: Ticket, now: Instant): boolean {
  const { config, ordered, view } = node
  const { what, wait } = timedMove(node, ticket)
  // The move has run out of time.
  if (view === undefined || elapsed(view.since.get(what) ?? now, now) >= wait) return false
  return ordered.services.some(({ service, assignment }) => {
    // No member has the service.
    if (assignment === undefined || !view.members.includes(assignment.owner)) return false
    // The service belongs to another ticket.
    if (!config.services.some((each) => each.name === service && each.ticket === ticket)) return false
    const { owner, incarnation } = assignment
    // The owner's agent has restarted, and reports the service as stopped. The assignment to its previous run
    // may still be recorded, but there is no stop left to wait for.
    const hasRestarted = view.incarnations.get(owner) !== incarnation
    if (hasRestarted && view.phases.get(owner)?.get(service)?.phase === "stopped") return false
    return !cannotStop(node, owner, service)
  })
}

/** Whether the service's stop keeps failing on the member, or waits for a dependent whose stop does. */
export function cannotStop({ config, view }: TicketsState, member: NodeId, service: ServiceName): boolean {
  return [service, ...dependentsOf(config.services, service)].some((name) => {
    const { phase, failedStops = 0 } = view?.phases.get(member)?.get(name) ?? {}
    return phase !== "stopped" && failedStops >= failedStopsMax
  })
}
