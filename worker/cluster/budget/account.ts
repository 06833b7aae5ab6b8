/**
 * The account's use of the free plan's daily quota, which all its clusters share (SPEC A5). The cron trigger
 * calls each cluster every few minutes anyway. It brings their meters to the registry, which adds them up,
 * and takes the sum back to the clusters, which warn their receivers. So the sum costs no request.
 *
 * Requests that reach no object, and other Workers of the account, are not counted.
 */
import {
  cronUse,
  freePlan,
  signsOfLife,
  startsPerRequest,
} from "../../../protocol/proof-sheet/workers-plan.ts"
import { type WallTime, wallTime } from "../../../protocol/units.ts"
import type { Plan } from "../../common/plan.ts"
import type { PlacedEvent } from "../../portable/alerts/incident.ts"
import { newEvent } from "../../portable/alerts/new-event.ts"
import type { Quota } from "../../portable/dashboard/pages/clusters.ts"
import { alertFromPercent, dayMs, dayOf, type Meter } from "../meter.ts"
import { type Budget, budgetOf, type Limit, limits, type Use, useOf } from "./budget.ts"

const limitNames = { requests: "requests", rowsRead: "rows read", rowsWritten: "rows written" } as const
const nothing: Use = { requests: 0, rowsRead: 0, rowsWritten: 0 }

/** The rate is measured over one to two of these, which is long compared with the age of the meters. */
const sampledEveryMs = 1_800_000

interface Sample {
  readonly at: WallTime
  readonly use: Use
}

/** One UTC day, as the registry stores it. */
export interface Account {
  readonly day: number
  /** A deleted cluster stays for the rest of the day, because its usage still counts. */
  readonly clusters: Readonly<Record<string, Use>>
  /** Oldest first. */
  readonly samples: readonly [Sample, Sample]
  readonly sampledAt: WallTime
}

/** The limit that will be reached first. */
export interface Shortage {
  readonly limit: Limit
  readonly percent: number
  readonly endsAt: WallTime
}

/** The account on the day of `now`. A new day starts from zero. */
export function accountAt(stored: Account | undefined, now: WallTime): Account {
  const day = dayOf(now)
  if (stored?.day === day) return stored
  const midnight = { at: wallTime(day * dayMs), use: nothing }
  return { day, clusters: {}, samples: [midnight, midnight], sampledAt: now }
}

export function withMeters(
  account: Account,
  meters: Readonly<Record<string, Meter>>,
  now: WallTime,
): Account {
  const clusters = { ...account.clusters }
  for (const [name, meter] of Object.entries(meters)) {
    if (meter.day === account.day) clusters[name] = useOf(meter)
  }
  const next = { ...account, clusters }
  if (now - account.sampledAt < sampledEveryMs) return next
  return { ...next, samples: [account.samples[1], { at: now, use: totalOf(next, now) }], sampledAt: now }
}

/** The cron trigger and the Workers that start are estimated, because counting them would write rows. */
function totalOf({ clusters }: Account, now: WallTime): Use {
  const all = Object.values(clusters)
  const starts = all.length * startsPerRequest * signsOfLife(2).posts
  const shared: Use = { ...cronUse, requests: cronUse.objectRequests + starts }
  const sum = (limit: Limit): number =>
    all.reduce((total, use) => total + use[limit], Math.round((shared[limit] * (now % dayMs)) / dayMs))
  return { requests: sum("requests"), rowsRead: sum("rowsRead"), rowsWritten: sum("rowsWritten") }
}

export function budgetOfAccount(account: Account, now: WallTime): Budget | undefined {
  return budgetOf(totalOf(account, now), Object.keys(account.clusters).length, now)
}

/** The recent use per ms. */
function rateOf({ samples: [since] }: Account, total: Use, limit: Limit, now: WallTime): number {
  return (total[limit] - since.use[limit]) / (now - since.at)
}

/** `undefined` if the quota lasts until midnight UTC at the recent rate. */
export function shortageOf(account: Account, now: WallTime): Shortage | undefined {
  const total = totalOf(account, now)
  const shortages = limits.flatMap((limit): readonly Shortage[] => {
    const left = freePlan[limit] - total[limit]
    const perMs = rateOf(account, total, limit, now)
    const endsAt = left <= 0 ? now : perMs > 0 ? now + left / perMs : Number.POSITIVE_INFINITY
    if (endsAt >= (account.day + 1) * dayMs) return []
    return [{ limit, percent: percentOf(total, limit), endsAt: wallTime(Math.round(endsAt)) }]
  })
  return shortages.toSorted((a, b) => a.endsAt - b.endsAt)[0]
}

/** The warning, once most of the quota is used. Its id is the day, so each cluster gets one a day. */
export function shortageEvents(shortage: Shortage | undefined, now: WallTime): readonly PlacedEvent[] {
  if (shortage === undefined || shortage.percent < alertFromPercent) return []
  const { limit, percent, endsAt } = shortage
  if (dayOf(endsAt) !== dayOf(now)) return []
  const time = new Date(endsAt).toISOString().slice(11, 16)
  const detail =
    `the account's clusters have used ${percent} % of today's ${limitNames[limit]}; ` +
    `at this rate the witness stops answering from ${time} until 00:00 UTC`
  return [newEvent("quota-near", dayOf(now), { subject: "witness", at: now, detail })]
}

/** The answer of `GET /v1/witness/usage`. */
export function describeAccount(account: Account, plan: Plan, now: WallTime): object {
  if (plan !== "free") return { plan }
  const total = totalOf(account, now)
  return {
    plan,
    percent: Math.max(...limits.map((limit) => percentOf(total, limit))),
    used: describeUse(total),
    limits: describeUse(freePlan),
    runs_out_at_ms: shortageOf(account, now)?.endsAt,
    resets_at_ms: (account.day + 1) * dayMs,
    clusters: Object.entries(account.clusters).map(([cluster, use]) => ({ cluster, ...describeUse(use) })),
  }
}

export interface ShownAccount {
  readonly quota: Quota
  /** By cluster, in percent of the limit that it uses most. */
  readonly shares: ReadonlyMap<string, number>
}

/** For the dashboard. */
export function showAccount(account: Account, now: WallTime): ShownAccount {
  const total = totalOf(account, now)
  const resetsAt = (account.day + 1) * dayMs
  const shown = limits.map((limit) => ({
    name: limitNames[limit],
    used: total[limit],
    limit: freePlan[limit],
    expected: total[limit] + Math.max(0, rateOf(account, total, limit, now) || 0) * (resetsAt - now),
  }))
  const shares = Object.entries(account.clusters).map(
    ([name, use]) => [name, Math.max(...limits.map((limit) => percentOf(use, limit)))] as const,
  )
  return {
    quota: { resetsAt, runsOutAt: shortageOf(account, now)?.endsAt, limits: shown },
    shares: new Map(shares),
  }
}

function describeUse({ requests, rowsRead, rowsWritten }: Use): object {
  return { requests, rows_read: rowsRead, rows_written: rowsWritten }
}

function percentOf(use: Use, limit: Limit): number {
  return Math.round((1_000 * use[limit]) / freePlan[limit]) / 10
}
