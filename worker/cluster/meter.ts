/**
 * Tracks the cluster's use of the free plan's daily quota, because the platform refuses every request after
 * the quota is used up, until midnight UTC. Near the limit, nodes are asked to post less often. The wall
 * clock is good enough for that. Pure.
 */

import { freePlan, signsOfLife } from "../../protocol/proof-sheet/workers-plan.ts"
import type { Millis, WallTime } from "../../protocol/units.ts"
import { millis } from "../../protocol/units.ts"
import { shortestTtl, type WitnessConfiguration } from "../portable/arbiter/configuration.ts"

/** The counts of one day. `day` is the number of UTC days since the Unix epoch. */
export interface Meter {
  readonly day: number
  readonly rowsWritten: number
  readonly posts: number
  readonly reportedEvents: number
  /**
   * Requests to the object other than posts: alarms, the cron trigger, operators. Missing in older records.
   */
  readonly calls?: number | undefined
  /** Missing in older records. */
  readonly rowsRead?: number | undefined
  /** The witness is not on the free plan. Set from its environment each time the record is read. */
  readonly isUnlimited?: true | undefined
}

export type Counts = Partial<Omit<Meter, "day" | "isUnlimited">>

export const dayMs = 86_400_000
/**
 * Above this share of the quota, posts are spread over the rest of the day. Whenever this threshold is
 * reached, the longest interval that a default TTL allows makes the remaining quota last.
 */
const spreadFromPercent = 40
export const alertFromPercent = 80
/** Share of the quota that posts may use. Alerts, alarms and the cron trigger need the rest. */
const shareOfPosts = 0.93

export const emptyMeter = (now: WallTime): Meter => ({
  day: dayOf(now),
  rowsWritten: 0,
  posts: 0,
  reportedEvents: 0,
  calls: 0,
  rowsRead: 0,
})

/** Adds to the counts of the day of `now`. A new day starts from zero. */
export function metered(meter: Meter, now: WallTime, counts: Counts): Meter {
  const today = meter.day === dayOf(now) ? meter : emptyMeter(now)
  return {
    day: today.day,
    rowsWritten: today.rowsWritten + (counts.rowsWritten ?? 0),
    posts: today.posts + (counts.posts ?? 0),
    reportedEvents: today.reportedEvents + (counts.reportedEvents ?? 0),
    calls: (today.calls ?? 0) + (counts.calls ?? 0),
    rowsRead: (today.rowsRead ?? 0) + (counts.rowsRead ?? 0),
    ...(meter.isUnlimited && { isUnlimited: true }),
  }
}

interface Wake {
  readonly storedAt: WallTime
  readonly now: WallTime
  readonly heard: number
  readonly rowsPerWake: number
}

/**
 * The counts of an object that has just woken up. Keepalives are not stored, so the ones since `storedAt` are
 * estimated from the elapsed time and the number of sites that were reporting. Each of them woke the object,
 * and read about as many rows as this wake.
 */
export function withKeepalives(
  meter: Meter,
  { dead_man_ms: deadMan }: WitnessConfiguration,
  { storedAt, now, heard, rowsPerWake }: Wake,
): Meter {
  const midnight = dayOf(now) * dayMs
  const since = Math.max(storedAt, midnight)
  const use = signsOfLife(heard, deadMan)
  // Rounding the ends instead of the difference lets many short sleeps add up.
  const until = (daily: number, at: number): number => Math.round((daily * (at - midnight)) / dayMs)
  const part = (daily: number): number => Math.max(0, until(daily, now) - until(daily, since))
  return metered(meter, now, {
    posts: part(use.posts),
    calls: part(use.calls),
    rowsWritten: part(use.rowsWritten),
    rowsRead: part((use.posts + use.calls) * rowsPerWake),
  })
}

/** Used share of the quota in percent, to one decimal: of the limit that is nearest. */
export function quotaPercent(meter: Meter): number {
  return Math.round(usedShare(meter) * 1_000) / 10
}

function usedShare({ rowsWritten, rowsRead = 0, posts, calls = 0 }: Meter): number {
  return Math.max(
    rowsWritten / freePlan.rowsWritten,
    rowsRead / freePlan.rowsRead,
    (posts + calls) / freePlan.requests,
  )
}

/** Whether most of the quota is used, and nodes must post less often than configured to make it last. */
export function quotaNear(configuration: WitnessConfiguration, meter: Meter, now: WallTime): boolean {
  return (
    quotaPercent(meter) >= alertFromPercent &&
    sustainableInterval(configuration, meter, now) > configuration.interval_ms
  )
}

/**
 * The configured interval between posts. Once 40 % of the quota is used, the interval is extended so that the
 * rest lasts until midnight UTC, but to at most a third of the shortest TTL.
 */
export function postingInterval(configuration: WitnessConfiguration, meter: Meter, now: WallTime): Millis {
  const longest = shortestTtl(configuration) / 3
  const needed = quotaPercent(meter) < spreadFromPercent ? 0 : sustainableInterval(configuration, meter, now)
  return millis(Math.floor(Math.min(longest, Math.max(configuration.interval_ms, needed))))
}

/** The interval at which one reporter per site uses up the remaining quota exactly at midnight. */
function sustainableInterval({ sites }: WitnessConfiguration, meter: Meter, now: WallTime): number {
  if (meter.isUnlimited) return 0
  const left = (shareOfPosts - usedShare(meter)) * freePlan.requests
  return left <= 0 ? Number.POSITIVE_INFINITY : (sites.length * (dayMs - (now % dayMs))) / left
}

export function dayOf(now: WallTime): number {
  return Math.floor(now / dayMs)
}
