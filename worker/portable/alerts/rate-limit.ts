/**
 * Rate limit and circuit breaker for one receiver. Each receiver has its own, so that a failing receiver does
 * not delay the others. Pure; the caller stores the state.
 *
 *   rate      a token bucket: `burst` tokens, refilled at `perMinute`; each attempt takes one
 *   pause     the service asked for one (Retry-After): nothing is sent until it ends
 *   breaker   opens after `failuresToOpen` failures in a row. Then one attempt at a time is allowed, less and
 *             less often, until one succeeds. Waiting notifications do not use up their attempts.
 *
 * A receiver is `failing` while the breaker is open. It is `broken` after `brokenAfterMs` in that state, or
 * immediately if the service reports that the address is gone. A success makes it `well` again. A rejected
 * message is not a failure, because the receiver did respond. A service that only throttles never opens the
 * breaker; `outbox.ts` detects that case from the undelivered notifications.
 */
import { never } from "../../../protocol/assert.ts"
import type { WallTime } from "../../../protocol/units.ts"
import { wallTime } from "../../../protocol/units.ts"
import { jittered } from "./delivery.ts"
import type { Outcome } from "./notification.ts"
import type { Traits } from "./receivers/kind.ts"

export interface RateLimit {
  readonly tokens: number
  readonly filledAt: WallTime
  /** End of the pause; 0 if there is none. */
  readonly pausedUntil: WallTime
  /** Failures in a row. */
  readonly failures: number
  readonly failingSince: WallTime
  /** When the open breaker allows the next attempt. */
  readonly trialAt: WallTime
  /** The service reports that the address no longer exists. */
  readonly gone: boolean
  readonly reason: string
  /** When a notification was last delivered; 0 if unknown. */
  readonly deliveredAt: WallTime
  /** The receiver's failure has been reported, and its recovery has not. */
  readonly isReported: boolean
}

export type Permission =
  | { readonly kind: "now"; readonly limit: RateLimit }
  | { readonly kind: "later"; readonly at: WallTime; readonly reason: string }

export type ReceiverHealth =
  | { readonly kind: "well" }
  | { readonly kind: "failing" | "broken"; readonly since: WallTime; readonly reason: string }

const minuteMs = 60_000
/** Enough for a restart of the service, and few enough to avoid an hour of timeouts. */
export const failuresToOpen = 5
/** While the breaker is open, the wait doubles up to the longest delay between two paging attempts. */
const trialFirstMs = 15_000
const trialMaxMs = 300_000
/** If the result of such an attempt is lost in a restart, the next one is allowed after this. */
const trialLostMs = 60_000
/** Length of a pause if the service does not specify one. */
const pauseDefaultMs = 30_000
/** One refusal, or an outage of less than an hour, does not make a receiver broken. */
export const brokenAfterMs = 3_600_000

/** The limit of a receiver that has not been used yet. Its bucket is full, whatever its size. */
export const freshLimit: RateLimit = {
  tokens: Number.MAX_SAFE_INTEGER,
  filledAt: wallTime(0),
  pausedUntil: wallTime(0),
  failures: 0,
  failingSince: wallTime(0),
  trialAt: wallTime(0),
  gone: false,
  reason: "",
  deliveredAt: wallTime(0),
  isReported: false,
}

/** A limit as it was stored. Earlier versions reported a receiver whenever its breaker was open. */
export function restoredLimit(stored: Partial<RateLimit>, now: WallTime): RateLimit {
  const limit = { ...freshLimit, ...stored }
  return { ...limit, isReported: stored.isReported ?? receiverHealthOf(limit, now).kind !== "well" }
}

/** Whether an attempt is allowed at `now`. If so, the result contains the limit after that attempt. */
export function mayAttempt(limit: RateLimit, { perMinute, burst }: Traits, now: WallTime): Permission {
  if (limit.pausedUntil > now)
    return later(limit.pausedUntil, `the service asked for a pause: ${limit.reason}`)
  const isOpen = limit.failures >= failuresToOpen
  if (isOpen && limit.trialAt > now)
    return later(limit.trialAt, `${limit.failures} failures in a row: ${limit.reason}`)
  const gained = ((now - limit.filledAt) * perMinute) / minuteMs
  // After the clock was set back, one attempt must be possible, because only an attempt stores the new time.
  const tokens = gained < 0 ? Math.max(1, limit.tokens) : Math.min(burst, limit.tokens + gained)
  if (tokens < 1)
    return later(
      wallTime(Math.ceil(now + ((1 - tokens) * minuteMs) / perMinute)),
      `at most ${perMinute} per minute`,
    )
  const trialAt = isOpen ? wallTime(now + trialLostMs) : limit.trialAt
  return { kind: "now", limit: { ...limit, tokens: tokens - 1, filledAt: now, trialAt } }
}

/** The limit after an attempt. `chance` in [0, 1) adds jitter for receivers that failed together. */
export function noteAttempt(
  limit: RateLimit,
  outcome: Outcome,
  { now, chance }: { readonly now: WallTime; readonly chance: number },
): RateLimit {
  const { reason } = outcome
  switch (outcome.kind) {
    case "delivered":
      return { ...answered(limit), deliveredAt: now }
    case "message-rejected":
      return answered(limit)
    case "throttled": {
      const wait = outcome.retryAfterMs ?? jittered(pauseDefaultMs, chance)
      return { ...limit, pausedUntil: wallTime(now + wait), reason }
    }
    case "transient":
      return failed(limit, { now, chance, reason, gone: limit.gone })
    case "endpoint-rejected":
      return failed(limit, { now, chance, reason, gone: outcome.gone })
    default:
      return never(outcome)
  }
}

function answered(limit: RateLimit): RateLimit {
  return { ...limit, pausedUntil: wallTime(0), failures: 0, trialAt: wallTime(0), gone: false, reason: "" }
}

export function receiverHealthOf(limit: RateLimit, now: WallTime): ReceiverHealth {
  const { failures, failingSince: since, gone, reason } = limit
  if (gone) return { kind: "broken", since, reason }
  if (failures < failuresToOpen) return { kind: "well" }
  return { kind: now - since >= brokenAfterMs ? "broken" : "failing", since, reason }
}

interface Failure {
  readonly now: WallTime
  readonly chance: number
  readonly reason: string
  readonly gone: boolean
}

function failed(limit: RateLimit, { now, chance, reason, gone }: Failure): RateLimit {
  const failures = limit.failures + 1
  const opened = failures - failuresToOpen
  const wait = Math.min(trialMaxMs, trialFirstMs * 2 ** Math.min(Math.max(opened, 0), 10))
  return {
    ...limit,
    failures,
    failingSince: limit.failures === 0 ? now : limit.failingSince,
    trialAt: opened < 0 ? wallTime(0) : wallTime(now + jittered(wait, chance)),
    gone,
    reason,
  }
}

function later(at: WallTime, reason: string): Permission {
  return { kind: "later", at, reason }
}
