/** Reads how long a service asks the sender to wait. At most an hour is accepted. */
import type { WallTime } from "../../../protocol/units.ts"

const retryAfterMaxMs = 3_600_000

/** Reads the `Retry-After` header: a number of seconds or an HTTP date. Anything else is ignored. */
export function retryAfterMs(header: string | undefined, now: WallTime): number | undefined {
  const text = header?.trim() ?? ""
  const asked = /^[0-9]+(\.[0-9]+)?$/.test(text) ? Number(text) * 1_000 : httpDate(text) - now
  return clamped(asked)
}

/** For services that return the number of seconds in the body. */
export function retryAfterSecondsMs(seconds: number | undefined): number | undefined {
  return seconds === undefined ? undefined : clamped(seconds * 1_000)
}

function clamped(milliseconds: number): number | undefined {
  if (Number.isNaN(milliseconds)) return undefined
  return Math.ceil(Math.min(Math.max(milliseconds, 0), retryAfterMaxMs))
}

/** HTTP dates begin with a weekday. Without this check `Date.parse` would accept strings such as "-1". */
function httpDate(text: string): number {
  // biome-ignore lint/style/noRestrictedGlobals: parses a given time and reads no clock
  return /^(Mon|Tue|Wed|Thu|Fri|Sat|Sun)[a-z]*,? /.test(text) ? Date.parse(text) : Number.NaN
}
