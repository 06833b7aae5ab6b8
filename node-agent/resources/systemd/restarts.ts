/**
 * Counts systemd's automatic restarts of units with `Restart=`.
 *
 * A single restart repairs a unit faster than the cluster could. But a unit in a crash loop is active or in
 * transition at every check, so only systemd's restart counter shows that it has failed.
 */
import { type AdjustedInstant, elapsed, millis } from "../../../protocol/units.ts"

/** This many restarts in a row are a failure. */
export const restartsMax = 3

/** The count is reset after 5 min without a restart. */
const quietPeriod = millis(300_000)

export interface Restarts {
  /** Restarts since the agent started the unit, or since the last quiet period. */
  readonly inARow: number
  /** systemd's counter, and when that value was first seen. `undefined` before the first check. */
  readonly last: { readonly count: number; readonly at: AdjustedInstant } | undefined
}

export const noRestarts: Restarts = { inARow: 0, last: undefined }

/** `count` is NRestarts of the unit. systemd sets it to 0 when the unit is started by hand. */
export function countRestarts(before: Restarts, count: number, now: AdjustedInstant): Restarts {
  const { last } = before
  if (last === undefined || count < last.count) return { inARow: 0, last: { count, at: now } }
  const inARow = elapsed(last.at, now) < quietPeriod ? before.inARow : 0
  return count === last.count
    ? { inARow, last }
    : { inARow: inARow + count - last.count, last: { count, at: now } }
}
