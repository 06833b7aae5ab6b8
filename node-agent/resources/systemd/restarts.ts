/**
 * Restarts that systemd does by itself, for units with `Restart=`.
 *
 * One of them repairs a unit sooner than the cluster could. A program that dies again and again is between
 * two states or active at each look, so only systemd's count of restarts shows that it has failed.
 */
import { type AdjustedInstant, elapsed, millis } from "../../../protocol/units.ts"

/** So many restarts in a row are a failure. */
export const restartsMax = 3

/** After 5 min without a restart, the next one is the first in a row again. */
const calmTime = millis(300_000)

export interface Restarts {
  /** Since the agent started the unit, without a calm time in between. */
  readonly inARow: number
  /** systemd's count, and when it was first seen. `undefined` before the first look. */
  readonly last: { readonly count: number; readonly at: AdjustedInstant } | undefined
}

export const noRestarts: Restarts = { inARow: 0, last: undefined }

/** `count` is NRestarts of the unit. systemd sets it to 0 when the unit is started by hand. */
export function countRestarts(before: Restarts, count: number, now: AdjustedInstant): Restarts {
  const { last } = before
  if (last === undefined || count < last.count) return { inARow: 0, last: { count, at: now } }
  const inARow = elapsed(last.at, now) < calmTime ? before.inARow : 0
  return count === last.count
    ? { inARow, last }
    : { inARow: inARow + count - last.count, last: { count, at: now } }
}
