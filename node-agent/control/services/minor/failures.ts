/** The recent failures of one minor resource on this node, and what follows from them (SPEC MR3, MR4). */
import type { ResourceConfig } from "../../../../protocol/configuration/cluster.ts"
import { type AdjustedInstant, after, elapsed, type Millis, millis } from "../../../../protocol/units.ts"

export interface Failures {
  readonly count: number
  /** How many of them have led to a pause instead of an immediate restart. */
  readonly pauses: number
  /** How many were found by a check, since the resource last went `stableTime` without a failure. */
  readonly inARow: number
  readonly at: AdjustedInstant
  readonly reason: string
  /** Undefined if the latest failure allows an immediate restart. */
  readonly retryAt: AdjustedInstant | undefined
}

/** Times in ms until a retry. The pause doubles, but stays short because a retry interrupts nothing. */
const pause = { min: 5_000, max: 60_000 }

/** Time in ms without a failure after which a resource that kept failing counts as repaired. */
const stableTime = 2 * pause.max
const inARowMax = 3

export interface Failure {
  readonly foundBy: "check" | "operation"
  readonly reason: string
  readonly at: AdjustedInstant
}

export function withFailure(
  earlier: Failures | undefined,
  { foundBy, reason, at }: Failure,
  { importance, restartLimit = 0 }: ResourceConfig,
  failureTimeout: Millis,
): Failures {
  const before = earlier !== undefined && elapsed(earlier.at, at) < failureTimeout ? earlier : undefined
  const isSoon = before !== undefined && elapsed(before.at, at) < stableTime
  const count = (before?.count ?? 0) + 1
  const pauses = isSoon ? before.pauses : 0
  const known = { count, inARow: (isSoon ? before.inARow : 0) + Number(foundBy === "check"), at, reason }
  // An optional resource has no other node to go to.
  const limit = importance === "optional" ? Math.max(restartLimit, 1) : restartLimit
  if (foundBy === "check" && count <= limit) return { ...known, pauses, retryAt: undefined }
  return {
    ...known,
    pauses: pauses + 1,
    retryAt: after(at, millis(Math.min(pause.min * 2 ** pauses, pause.max))),
  }
}

/** A resource that crashes after each start is running most of the time, but must not look healthy. */
export function keepsFailing({ inARow, at }: Failures, now: AdjustedInstant): boolean {
  return inARow >= inARowMax && elapsed(at, now) < stableTime
}
