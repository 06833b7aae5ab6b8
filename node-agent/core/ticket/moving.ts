/** A ticket that is moving is renewed while its services stop, unless one of them cannot (SPEC M11.8). */
import { stopTimeOf } from "../../../protocol/configuration/stop-times.ts"
import { elapsed, type Instant, type Millis, millis, type Ticket } from "../../../protocol/units.ts"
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
  const failedStops = ordered.services.flatMap(({ service, assignment }) => {
    if (assignment === undefined || !view.members.includes(assignment.owner)) return []
    if (!config.services.some((each) => each.name === service && each.ticket === ticket)) return []
    const reported = view.phases.get(assignment.owner)?.get(service)
    // An agent that has restarted finishes the stop, but the assignment may outlast it.
    const hasRestarted = view.incarnations.get(assignment.owner) !== assignment.incarnation
    return hasRestarted && reported?.phase === "stopped" ? [] : (reported?.failedStops ?? 0)
  })
  return failedStops.length > 0 && failedStops.every((count) => count < failedStopsMax)
}
