/** A ticket that is moving is renewed while any of its services can still stop (SPEC M11.8). */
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

/** Time in ms on top of the stops. It covers the preparation of a primary (SPEC RS14). */
const moveMargin = 30_000

interface TimedMove {
  readonly what: string
  readonly wait: Millis
}

/** The coordinator times each move, because a missing or stalled control process reports no failed stop. */
export function timedMoves(node: TicketsState): readonly TimedMove[] {
  const moving = [...node.tickets.keys()].filter((ticket) => moveOf(node, ticket) !== undefined)
  return moving.map((ticket) => timedMove(node, ticket))
}

function timedMove({ config }: TicketsState, ticket: Ticket): TimedMove {
  const services = config.services.filter((service) => service.ticket === ticket)
  return { what: `ticket-move:${ticket}`, wait: millis(stopTimeOf(services) + moveMargin) }
}

export function isStopping(node: TicketsState, ticket: Ticket, now: Instant): boolean {
  const { config, ordered, view } = node
  const { what, wait } = timedMove(node, ticket)
  if (view === undefined || elapsed(view.since.get(what) ?? now, now) >= wait) return false
  return ordered.services.some(({ service, assignment }) => {
    if (assignment === undefined || !view.members.includes(assignment.owner)) return false
    if (!config.services.some((each) => each.name === service && each.ticket === ticket)) return false
    const { owner, incarnation } = assignment
    // An agent that has restarted finishes the stop, but the assignment may outlast it.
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
