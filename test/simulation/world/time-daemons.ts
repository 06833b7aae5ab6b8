/**
 * The time daemons of the world's machines. They change the rate of the adjusted clock again and again
 * (SPEC Q6). Mostly they slow it, because a service with a slow clock may act beyond its right. They
 * use their own random source, so that a world without them stays as it is.
 */
import { createRandom, draw, type Random } from "../../../node-agent/core/step/random.ts"
import type { Environment } from "../../../node-agent/simulation/environment.ts"
import {
  adjustedTime,
  type Host,
  localTime,
  trueTimeOfAdjusted,
  wakeTime,
} from "../../../node-agent/simulation/machine.ts"
import type { Oracle } from "./oracle/oracle.ts"

/**
 * How long a machine's clock keeps its rate, in ms. Some are shorter than a lease, some are longer than
 * several leases.
 */
const pauses = [10, 100, 400, 2000, 10_000]
/** Shares of the largest change of the rate. */
const shares = [-1, -1, -0.4, 0, 1]

export class TimeDaemons {
  readonly #around: Environment
  readonly #oracle: Oracle
  readonly #hosts: ReadonlyMap<number, Host>
  readonly #most: number
  readonly #random: Random

  /** `adjustment`: the largest change of a rate, as a share of it. 0: there are no time daemons. */
  constructor(
    around: Environment,
    oracle: Oracle,
    hosts: ReadonlyMap<number, Host>,
    { adjustment, seed }: { readonly adjustment: number; readonly seed: number },
  ) {
    this.#around = around
    this.#oracle = oracle
    this.#hosts = hosts
    this.#most = adjustment
    this.#random = createRandom(Math.imul(seed, 0xc2b2ae35) ^ 0x165667b1)
  }

  start(): void {
    if (this.#most > 0) this.#next()
  }

  #next(): void {
    this.#around.at((2 * draw(this.#random) * this.#pick(pauses)) / this.#hosts.size, () => {
      this.#adjust(this.#pick([...this.#hosts.values()]), 1 + this.#most * this.#pick(shares))
      this.#next()
    })
  }

  /** Lease files name readings of this clock. So their ends in true time change with its rate. */
  #adjust(host: Host, rate: number): void {
    const now = this.#around.now()
    if (host.suspendedAt !== undefined) return
    adjustClock(host, now, rate)
    host.wakeAt = wakeTime(host, now)
    for (const [service, lease] of host.leases) {
      host.leases.set(service, { ...lease, until: trueTimeOfAdjusted(host, lease.end) })
      this.#oracle.leaseFiles.adjusted(host, service, now)
    }
  }

  #pick<T>(from: readonly T[]): T {
    const found = from[Math.floor(draw(this.#random) * from.length)]
    if (found === undefined) throw new Error("nothing to pick from")
    return found
  }
}

/** From now on the adjusted clock runs at `rate`, relative to the raw clock. */
function adjustClock(host: Host, now: number, rate: number): void {
  host.adjustment = { rate, adjusted: adjustedTime(host, now), raw: localTime(host, now) }
}
