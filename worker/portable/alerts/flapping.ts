/**
 * Flap detection (SPEC A6). An incident that starts three times in an hour is flapping, and its condition
 * must stay clear for longer each time before it is resolved. Pure.
 */
import { type Millis, millis, type WallTime } from "../../../protocol/units.ts"

export const flapWindowMs = millis(3_600_000)
const flapsFrom = 3
const flapStepMs = 600_000
const flapHoldMaxMs = 1_800_000
const recoveryMinMs = 30_000
const recoveryFactor = 4
const beginningsKept = 16

/** When an incident started or recurred; only the most recent times. */
type Beginnings = readonly WallTime[]

export function withBeginning(beginnings: Beginnings, now: WallTime): Beginnings {
  return [...beginnings, now].slice(-beginningsKept)
}

export function isFlapping({ beginnings }: { readonly beginnings: Beginnings }, now: WallTime): boolean {
  return recent(beginnings, now) >= flapsFrom
}

/** How long the condition must stay clear; `base` if it is not flapping. */
export function clearHold(beginnings: Beginnings, base: number, now: WallTime): Millis {
  const excess = recent(beginnings, now) - flapsFrom + 1
  return millis(excess <= 0 ? base : Math.max(base, Math.min(flapHoldMaxMs, excess * flapStepMs)))
}

/**
 * How long a flapping condition must be absent for its return to page again. The time grows with each such
 * relapse, so that at most three fit into an hour.
 */
export function recoveryTime(relapses: Beginnings, base: number, now: WallTime): Millis {
  return millis(Math.max(base, recoveryMinMs) * recoveryFactor ** recent(relapses, now))
}

function recent(beginnings: Beginnings, now: WallTime): number {
  return beginnings.filter((at) => now - at < flapWindowMs).length
}
