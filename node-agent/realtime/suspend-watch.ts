/**
 * Detects that the machine was suspended (SPEC H13).
 *
 * CLOCK_BOOTTIME includes suspend time and CLOCK_MONOTONIC does not, so a suspend widens the gap between the
 * two. Each reading of CLOCK_BOOTTIME lies between two readings of CLOCK_MONOTONIC, which gives a lower and
 * an upper bound for the gap. A pause of this process between the readings only widens the bounds and never
 * looks like a suspend.
 */
import { uptime } from "node:os"
import { type Millis, millis, shown } from "../../protocol/units.ts"
import { clockBoottime, clockReader, monotonicNow } from "../host/kernel/clock.ts"
import type { Native } from "../host/kernel/native.ts"

/** Two clocks, in ms. */
export interface ClockPair {
  monotonic(): number
  boottime(): number
  /** `boottime` may lag the true time by up to this much. */
  readonly resolution: number
}

/** Rounding tolerance in ms. Without a suspend, both clocks advance at the same rate. */
const slack = 1

export class SuspendWatch {
  readonly #clocks: ClockPair
  /** The lowest upper bound of the gap since the last suspend. */
  #gap = Number.POSITIVE_INFINITY

  constructor(clocks: ClockPair) {
    this.#clocks = clocks
    this.check()
  }

  /**
   * Returns how long the machine was suspended since the last call, rounded down, or `undefined` if it was
   * not.
   */
  check(): Millis | undefined {
    const { monotonic, boottime, resolution } = this.#clocks
    const before = monotonic()
    const boot = boottime()
    const least = boot - monotonic()
    const most = boot + resolution - before
    const slept = least - this.#gap
    if (slept <= slack) {
      this.#gap = Math.min(this.#gap, most)
      return undefined
    }
    this.#gap = most
    return millis(slept)
  }
}

/** Uses the C library if it can be called, otherwise `/proc/uptime`, which has a resolution of 10 ms. */
export function machineClocks(native: Native | undefined): ClockPair {
  const monotonic = () => shown(monotonicNow())
  if (native === undefined) return { monotonic, boottime: () => uptime() * 1000, resolution: 10 }
  return { monotonic, boottime: clockReader(native, clockBoottime), resolution: 0 }
}
