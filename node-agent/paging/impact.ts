/**
 * Follows where the services run, so that a page can say what an incident means for them, and so that the
 * cause of an unplanned failover is reported even if it is soon over (SPEC A24). Pure.
 */
import type { EventKind } from "../../protocol/events/catalogue.ts"
import type { Whereabouts } from "../../protocol/verdict.ts"
import { problemKey } from "../../protocol/witness/reported-problems.ts"
import type { NodeStatus } from "../status/report/status.ts"
import { named } from "../status/verdict/overview/words.ts"
import { possibleHolders, whereaboutsIn } from "../status/verdict/whereabouts.ts"

export interface Moves {
  /** By service. Times are readings of the monotonic clock. */
  readonly places: ReadonlyMap<string, Place>
  readonly outages: readonly (Cause & { readonly at: number })[]
}

interface Place {
  /** The node or the other site that last ran the service. */
  readonly name: string
  readonly movedAt: number | undefined
  readonly stoppedAt: number | undefined
  /** What threatened the service when it last ran there. A check may pass again as soon as it has left. */
  readonly causes: readonly Cause[]
}

interface Cause {
  readonly kind: EventKind
  readonly subject: string
}

export const noMoves: Moves = { places: new Map(), outages: [] }

/** How long a page says "now runs on". */
const movedForMs = 600_000
/** Longer than a node waits before it pages directly. */
const outageKeptMs = 90_000
/** The cause of a stop may show a little later, for example when the next ring has formed. */
const causeWithinMs = 5_000

export function followMoves(before: Moves, status: NodeStatus, now: number): Moves {
  const places = new Map<string, Place>()
  const outages = before.outages.filter(({ at }) => now - at < outageKeptMs)
  for (const service of status.services) {
    const was = before.places.get(service.name)
    const name = service.state === "running" ? service.owner : service.active_site
    if (was !== undefined && was.name !== name && now - (was.stoppedAt ?? now) < causeWithinMs)
      for (const cause of [...causesOn(was.name, service.name, status), ...was.causes])
        if (!outages.some((each) => problemKey(each) === problemKey(cause)))
          outages.push({ ...cause, at: now })
    if (name !== undefined) {
      const movedAt = was === undefined || was.name === name ? was?.movedAt : now
      places.set(service.name, {
        name,
        movedAt,
        stoppedAt: undefined,
        causes: causesOn(name, service.name, status),
      })
    } else if (was !== undefined) places.set(service.name, { ...was, stoppedAt: was.stoppedAt ?? now })
  }
  return { places, outages }
}

/** The incidents that can take a service away from `node`, and may end before they are sent. */
function causesOn(node: string, service: string, { ring, peers, checks = [] }: NodeStatus): readonly Cause[] {
  if (ring?.members.includes(node) === false && peers.some(({ name }) => name === node))
    return [{ kind: "node-down", subject: node }]
  return checks
    .filter(({ services }) => services.includes(service))
    .filter(({ results }) =>
      results.some((each) => each.node === node && each.expected && each.state === "failing"),
    )
    .map(({ name }) => ({ kind: "check-failing", subject: `${node}/${name}` }))
}

/** For example `db is down. web now runs on a2.` What is down or has moved comes first. */
export function impactOf(status: NodeStatus, { places }: Moves, now: number): string {
  const states = whereaboutsIn(status).map((service) => {
    const hasMoved = now - (places.get(service.name)?.movedAt ?? Number.NEGATIVE_INFINITY) < movedForMs
    const rank = service.runs === "nowhere" ? 0 : hasMoved ? 1 : 2
    return { name: service.name, rank, words: wordsFor(service, hasMoved ? "now " : "", status) }
  })
  const alike = Map.groupBy(
    states.toSorted((a, b) => a.rank - b.rank),
    ({ words }) => words.one,
  )
  const sentences = [...alike].map(([one, same], index) => {
    const names = same.map(({ name }) => name)
    const subject = named(names, index === 0 ? "services" : "other services")
    return `${subject} ${same.length === 1 ? one : same[0]?.words.many}.`
  })
  return sentences.join(" ")
}

function wordsFor(
  { name, runs, site }: Whereabouts,
  now: string,
  status: NodeStatus,
): { readonly one: string; readonly many: string } {
  const { services, rights } = status
  const is = (state: string) => ({ one: `is ${state}`, many: `are ${state}` })
  const running = (where: string) => ({ one: `${now}runs ${where}`, many: `${now}run ${where}` })
  const { owner, state, ticket } = services.find((each) => each.name === name) ?? {}
  if (runs === "elsewhere") return running(`at site ${site}`)
  if (!rights.voice.held)
    return is("down without quorum, unless the nodes that are out of reach have taken over")
  if (runs === "here") return running(`on ${owner}`)
  const unheard = possibleHolders(status, ticket).join(" or ")
  if (runs === "nowhere" && unheard !== "")
    return is(
      `down at site ${status.node.site}, but may be running on an unreachable node of site ${unheard}`,
    )
  if (runs === "nowhere") return is(state === "starting" ? `down, and starting on ${owner}` : "down")
  const idle = {
    stopped: "stopped on purpose",
    maintenance: "in maintenance",
    unknown: "in an unknown state",
  }
  return is(idle[runs])
}
