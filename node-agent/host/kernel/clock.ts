/**
 * The clocks of the host.
 *
 * The core measures everything, including rights, on CLOCK_MONOTONIC_RAW, because no time daemon adjusts that
 * clock. Services, timers, kernel timeouts and the control process use CLOCK_MONOTONIC, which time daemons
 * slew by up to 10%. Only `RightsClock` converts a deadline from the raw clock to the adjusted one (SPEC Q6).
 * The wall clock is for display.
 */
import { type BothClocks, handedOver, tickMax } from "../../../protocol/handover.ts"
import { attempt } from "../../../protocol/result.ts"
import {
  type AdjustedInstant,
  adjustedInstant,
  after,
  elapsed,
  type Instant,
  instant,
  type Millis,
  millis,
  shown,
  type WallTime,
  wallTime,
} from "../../../protocol/units.ts"
import type { NodeEffect } from "../../core/step/effects.ts"
import type { Native } from "./native.ts"

/** CLOCK_MONOTONIC. */
export function monotonicNow(): AdjustedInstant {
  return adjustedInstant(Number(process.hrtime.bigint()) / 1e6)
}

export function wallNow(): WallTime {
  return wallTime(Date.now())
}

/** In nanoseconds, rounded down, so a deadline in a file is never later than the real one. */
export function nanosecondsOf(at: Instant | AdjustedInstant): bigint {
  return BigInt(Math.floor(shown(at) * 1e6))
}

const clockMonotonicRaw = 4
const clockMonotonicCoarse = 6
export const clockBoottime = 7

/** The length of the kernel's tick, which is the resolution of its coarse clocks. Undefined if unknown. */
export function kernelTick(native: Native | string | undefined): Millis | undefined {
  if (typeof native !== "object") return undefined
  const bytes = Buffer.alloc(16)
  attempt(() => native.declare("clock_getres", "int", ["int", "bytes"])(clockMonotonicCoarse, bytes))
  const tick = bytes.readUInt32LE(0) * 1000 + bytes.readUInt32LE(8) / 1e6
  // Linux has 100 to 1000 ticks a second. Any other value comes from an emulator, and proves nothing.
  return tick >= 1 && tick <= tickMax ? millis(tick) : undefined
}

/** Reads one of the kernel's clocks, in milliseconds. */
export function clockReader(native: Native, clock: number): () => number {
  const getTime = native.declare("clock_gettime", "int", ["int", "bytes"])
  const bytes = Buffer.alloc(16)
  // Seconds since boot fit into 32 bits for a century. Both supported platforms are little-endian.
  const words = new Uint32Array(bytes.buffer, bytes.byteOffset, 4)
  return () => {
    getTime(clock, bytes)
    return (words[0] ?? 0) * 1000 + (words[2] ?? 0) / 1e6
  }
}

/**
 * Maximum gap in ms between the two readings of the adjusted clock. A longer pause of this process makes the
 * sample useless for measuring the rate.
 */
const pauseMax = 1

/** Readings of both clocks. The raw one was read between the two readings of the adjusted one. */
type Readings = BothClocks & { readonly adjustedAfter: AdjustedInstant }

export type Handover = Pick<RightsClock, "handedOver">

export class RightsClock {
  /** `monotonic` if the C library cannot be called, so rights are measured on the adjusted clock. */
  readonly source: "raw" | "monotonic"
  readonly now: () => Instant
  readonly #adjusted: () => AdjustedInstant
  #readings: Readings
  /** Rate of the adjusted clock relative to the raw one, between two calls of `compare`. */
  #pace = 1

  /** Without `raw`, the adjusted clock is used for everything. */
  constructor(raw: (() => Instant) | undefined, adjusted = monotonicNow) {
    this.source = raw === undefined ? "monotonic" : "raw"
    this.now = raw ?? (() => instant(shown(adjusted())))
    this.#adjusted = adjusted
    this.#readings = { ...this.#read(), adjustedAfter: adjusted() }
  }

  #read(): BothClocks {
    const adjusted = this.#adjusted()
    return { adjusted, raw: this.source === "raw" ? this.now() : instant(shown(adjusted)) }
  }

  /** Converts a deadline for a reader of the adjusted clock. */
  handedOver(deadline: Instant): AdjustedInstant {
    return this.source === "raw" ? handedOver(deadline, this.#read()) : adjustedInstant(deadline)
  }

  /**
   * Converts the deadlines of one step with the same readings, so that equal deadlines stay equal and the
   * gate can renew them together. Older readings only make a result earlier (SPEC Q6.2).
   */
  forOneStep(): Handover {
    if (this.source !== "raw") return this
    let readings: BothClocks | undefined
    return {
      handedOver: (deadline) => {
        readings ??= this.#read()
        return handedOver(deadline, readings)
      },
    }
  }

  /**
   * The raw clock's reading at the recent instant `at` on the adjusted clock. For measurements only, because
   * a time daemon may have changed the rate since.
   */
  rawAt(at: AdjustedInstant): Instant {
    const { adjusted, raw } = this.#read()
    return after(raw, elapsed(adjusted, at))
  }

  /** Timers run on the adjusted clock. Returns the delay to set so that `wait` passes on the raw clock. */
  readonly timerFor = (wait: number): number => wait * this.#pace

  /** How much faster the adjusted clock ran than the raw one at the last measurement, in ppm. */
  get adjustment(): number {
    return Math.round((this.#pace - 1) * 1e6)
  }

  /**
   * Returns how much slower the adjusted clock ran than the raw one since the last call, in ppm. This is a
   * lower bound, regardless of pauses between the readings. Call about once a second.
   */
  compare(): number {
    const before = this.#readings
    const readings = { ...this.#read(), adjustedAfter: this.#adjusted() }
    this.#readings = readings
    const gained = elapsed(before.raw, readings.raw)
    if (gained <= 0) return 0
    const isPrecise = [before, readings].every(
      (each) => elapsed(each.adjusted, each.adjustedAfter) <= pauseMax,
    )
    if (isPrecise) this.#pace = elapsed(before.adjusted, readings.adjusted) / gained
    return Math.floor((1 - elapsed(before.adjusted, readings.adjustedAfter) / gained) * 1e6)
  }
}

/** Reads CLOCK_MONOTONIC_RAW. `undefined` if the C library cannot be called. */
export function rawClock(native: Native | undefined): (() => Instant) | undefined {
  if (native === undefined) return undefined
  const read = clockReader(native, clockMonotonicRaw)
  return () => instant(read())
}

/** An effect as the host executes it, with its deadline on the adjusted clock. */
export type HostEffect = NodeEffect<AdjustedInstant>

/** Converts the deadline of an effect, if it has one, to the adjusted clock. */
export function forOthers(effect: NodeEffect, clock: Handover): HostEffect {
  switch (effect.kind) {
    case "permit-fence":
    case "write-lease": {
      const { deadline } = effect
      return { ...effect, deadline: deadline === undefined ? undefined : clock.handedOver(deadline) }
    }
    case "start-service":
      return { ...effect, deadline: clock.handedOver(effect.deadline) }
    case "post-summary":
      return { ...effect, timeout: clock.handedOver(effect.timeout) }
    default:
      return effect
  }
}

/** The wall time of a recent reading of the monotonic clock. */
export function wallTimeOf(at: AdjustedInstant): WallTime {
  return wallTime(Math.round(wallNow() - elapsed(at, monotonicNow())))
}
