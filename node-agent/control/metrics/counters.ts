/** Counters for Prometheus: events, takeovers and round trips, from the changes between two statuses. */
import type { NodeStatus } from "../../status/report/status.ts"

/** Upper bounds in seconds. The last bucket takes everything. */
export const roundTripBounds = [0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 1] as const

/** Why a service changed its node. */
export type TakeoverCause = "node-lost" | "standby" | "failure" | "other"

export interface RoundTrips {
  readonly peer: string
  readonly link: number
  /** Cumulative count for each bound. */
  readonly buckets: number[]
  sum: number
  count: number
}

export class Counters {
  /** By kind of event. */
  readonly events = new Map<string, number>()
  /** By service and cause. */
  readonly takeovers = new Map<
    string,
    { readonly service: string; readonly cause: TakeoverCause; count: number }
  >()
  readonly roundTrips = new Map<string, RoundTrips>()
  #before: NodeStatus | undefined
  /** When the newest counted event happened. */
  #counted = 0

  see(status: NodeStatus): void {
    this.#countEvents(status)
    if (this.#before !== undefined) this.#countTakeovers(this.#before, status)
    for (const { name, links } of status.peers)
      for (const { link, rtt_ms } of links)
        if (rtt_ms !== undefined) this.#noteRoundTrip(name, link, rtt_ms / 1_000)
    this.#forgetRemoved(status)
    this.#before = status
  }

  /** Drops the series of services, nodes and links that a live change has removed. */
  #forgetRemoved({ services, peers }: NodeStatus): void {
    const names = new Set<string>(services.map(({ name }) => name))
    for (const [key, { service }] of this.takeovers) if (!names.has(service)) this.takeovers.delete(key)
    for (const service of this.#owners.keys()) if (!names.has(service)) this.#owners.delete(service)
    const links = new Set(peers.flatMap(({ name, links }) => links.map(({ link }) => `${name} ${link}`)))
    for (const key of this.roundTrips.keys()) if (!links.has(key)) this.roundTrips.delete(key)
  }

  #countEvents({ events }: NodeStatus): void {
    const fresh = events.filter(({ at_ms }) => at_ms > this.#counted)
    // Events before the first status are not counted.
    if (this.#before !== undefined)
      for (const { kind } of fresh) this.events.set(kind, (this.events.get(kind) ?? 0) + 1)
    this.#counted = Math.max(this.#counted, ...events.map(({ at_ms }) => at_ms))
  }

  #countTakeovers(before: NodeStatus, after: NodeStatus): void {
    for (const { name, owner, failures } of after.services) {
      const previous = this.#ownerBefore(before, name)
      if (owner === undefined || previous === undefined || owner === previous) continue
      const cause = causeOf(
        after,
        previous,
        failures.some(({ node }) => node === previous),
      )
      const key = `${name} ${cause}`
      const known = this.takeovers.get(key) ?? { service: name, cause, count: 0 }
      known.count += 1
      this.takeovers.set(key, known)
    }
  }

  /** The last known owner of each service, because a service has no owner while it moves. */
  readonly #owners = new Map<string, string>()

  #ownerBefore({ services }: NodeStatus, name: string): string | undefined {
    const owner = services.find((each) => each.name === name)?.owner
    if (owner !== undefined) this.#owners.set(name, owner)
    return this.#owners.get(name)
  }

  #noteRoundTrip(peer: string, link: number, seconds: number): void {
    const key = `${peer} ${link}`
    const known = this.roundTrips.get(key) ?? {
      peer,
      link,
      buckets: roundTripBounds.map(() => 0),
      sum: 0,
      count: 0,
    }
    for (const [index, bound] of roundTripBounds.entries())
      if (seconds <= bound) known.buckets[index] = (known.buckets[index] ?? 0) + 1
    known.sum += seconds
    known.count += 1
    this.roundTrips.set(key, known)
  }
}

function causeOf({ node, peers, ring }: NodeStatus, previous: string, hasFailed: boolean): TakeoverCause {
  const known = [{ ...node, state: "alive" }, ...peers].find(({ name }) => name === previous)
  if (known?.standby === true) return "standby"
  // A node that has left the ring is `init` for as long as its last frame is recent, or when it is back.
  if (known?.state === "down" || (known?.state === "init" && ring !== undefined)) return "node-lost"
  return hasFailed ? "failure" : "other"
}
