/**
 * Measures the rate error of the rights clock (SPEC A15).
 *
 * The wall clock is correct whenever the time daemon reports it as synchronized, regardless of how it was
 * adjusted before. Between two such instants, the rights clock must have advanced as much as the wall clock.
 * CLOCK_MONOTONIC is no use as a reference, because a large correction that lasts an hour would look like an
 * inaccurate crystal.
 */
import { elapsed, type Instant, type WallTime } from "../../protocol/units.ts"

/** The wall clock's offset as reported by a time daemon, with simultaneous readings of both clocks. */
export interface SourceReading {
  readonly at: Instant
  readonly wall: WallTime
  /** In ms. The daemon may have corrected part of it since it last polled its source. */
  readonly deviation: number
}

/** Minimum time in ms between two readings that are compared. */
const interval = 3_600_000
/** In ms. With a larger offset from its source, the wall clock is not yet synchronized. */
const deviationMax = 500

export class RateWatch {
  #from: SourceReading | undefined
  /**
   * A lower bound on how much too fast the clock runs, in ppm; negative if it is too slow. Undefined before
   * the first measurement.
   */
  errorPpm: number | undefined

  note(reading: SourceReading): void {
    if (Math.abs(reading.deviation) > deviationMax) return
    const from = this.#from
    if (from !== undefined && elapsed(from.at, reading.at) < interval) return
    this.#from = reading
    if (from !== undefined) this.errorPpm = errorBetween(from, reading)
  }

  /** Called after a suspend, during which the rights clock stood still. */
  restart(): void {
    this.#from = undefined
  }
}

function errorBetween(from: SourceReading, to: SourceReading): number {
  const gained = elapsed(from.at, to.at)
  const error = gained - (to.wall - from.wall)
  const certain = Math.max(Math.abs(error) - Math.abs(from.deviation) - Math.abs(to.deviation), 0)
  return Math.round((Math.sign(error) * certain * 1e6) / gained) + 0
}
