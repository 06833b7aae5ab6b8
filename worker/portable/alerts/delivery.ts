/**
 * Decides what happens after a delivery attempt: the notification is delivered, retried at a given time, or
 * abandoned. Pure. Each lane has a retry schedule. A page is most useful in the first minutes of an outage.
 * A chat message is useless after a few hours. A webhook consumer that was down over the weekend still needs
 * its notifications on Monday.
 */
import { never } from "../../../protocol/assert.ts"
import type { WallTime } from "../../../protocol/units.ts"
import { wallTime } from "../../../protocol/units.ts"
import type { Outcome, RequestContext } from "./notification.ts"
import type { Lane } from "./receivers/kind.ts"

type Rendering = RequestContext["rendering"]

export type Disposition =
  | { readonly kind: "delivered"; readonly reason: string; readonly reference: string | undefined }
  | { readonly kind: "again"; readonly at: WallTime; readonly rendering: Rendering; readonly reason: string }
  | { readonly kind: "dead"; readonly reason: string }

export interface AttemptMade {
  readonly lane: keyof typeof schedules
  /** Attempts so far, including this one. */
  readonly attempts: number
  readonly firstAt: WallTime
  readonly rendering: Rendering
  readonly now: WallTime
  /** In [0, 1). */
  readonly chance: number
}

interface Schedule {
  /** Delays between attempts, each with a jitter of 20 %. The last delay repeats until the end. */
  readonly delaysSeconds: readonly number[]
  /** Time from the first attempt until the notification is abandoned. */
  readonly endSeconds: number
  /** How long one attempt may take. */
  readonly timeoutSeconds: number
}

const hour = 3_600

// Every two minutes for the first half hour, then every five. The timeout is short, because a retry reaches
// a pager sooner than a longer wait would.
const paging: Schedule = {
  delaysSeconds: [2, 5, 10, 20, 40, 60, ...Array.from({ length: 14 }, () => 120), 300],
  endSeconds: 24 * hour,
  timeoutSeconds: 10,
}

/** With these first delays, a short outage delays a notification by about its own length. */
const earlySeconds = [5, 10, 15, 20, 30, 60, 120, 300]

export const schedules: Readonly<Record<Lane | "copy", Schedule>> = {
  paging,
  // A mail takes a dozen round trips, and some servers delay their replies on purpose.
  mail: { ...paging, timeoutSeconds: 20 },
  // For one recipient of a mail. Greylisting usually lasts 1 to 15 min.
  copy: { delaysSeconds: [15, 45, 60, 60, 120], endSeconds: hour, timeoutSeconds: 20 },
  chat: { delaysSeconds: [...earlySeconds, 900, 1_800], endSeconds: 6 * hour, timeoutSeconds: 15 },
  // Ends like the example of Standard Webhooks, about 75 h. It recommends a timeout of 15 to 30 s.
  webhook: {
    delaysSeconds: [
      ...earlySeconds,
      600,
      1_800,
      2 * hour,
      5 * hour,
      10 * hour,
      14 * hour,
      20 * hour,
      24 * hour,
    ],
    endSeconds: 76 * hour,
    timeoutSeconds: 20,
  },
}

/** How long an attempt may take, in ms. */
export function timeoutOf(lane: Lane): number {
  return schedules[lane].timeoutSeconds * 1_000
}

const jitter = 0.2
/** An endpoint that rejects requests is retried at least this long: the cause may be a proxy or an outage. */
export const refusedForMs = hour * 1_000
const refusedDelayMs = 300_000

export function dispose(outcome: Outcome, made: AttemptMade): Disposition {
  const { reason } = outcome
  switch (outcome.kind) {
    case "delivered":
      return outcome
    case "throttled":
      return again(made, outcome.retryAfterMs ?? 0, reason)
    case "transient":
      return again(made, 0, reason)
    case "message-rejected":
      if (made.rendering === "minimal") return { kind: "dead", reason }
      return again({ ...made, rendering: "minimal" }, 0, reason)
    case "endpoint-rejected":
      if (outcome.gone || made.now - made.firstAt >= refusedForMs) return { kind: "dead", reason }
      return again(made, made.attempts > 1 ? refusedDelayMs : 0, reason)
    default:
      return never(outcome)
  }
}

function again(made: AttemptMade, atLeastMs: number, reason: string): Disposition {
  const { lane, attempts, firstAt, now, rendering, chance } = made
  const { delaysSeconds, endSeconds } = schedules[lane]
  const delay = delaysSeconds[Math.min(attempts, delaysSeconds.length) - 1] ?? 0
  const at = wallTime(now + Math.max(jittered(delay * 1_000, chance), atLeastMs))
  if (at - firstAt > endSeconds * 1_000) return { kind: "dead", reason }
  return { kind: "again", at, rendering, reason }
}

/** Adds jitter to a delay, so that receivers that failed together are not retried together. */
export function jittered(milliseconds: number, chance: number): number {
  return Math.ceil(milliseconds * (1 - jitter + 2 * jitter * chance))
}
