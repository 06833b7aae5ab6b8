/**
 * Divides the free plan's daily quota among the clusters, and keeps a reserve for votes (SPEC A20). The
 * keepalives until midnight count as used, because they cannot be shed. No budget refuses a claim. Pure.
 */
import {
  budgetShares,
  cronUse,
  freePlan,
  signsOfLife,
  type WitnessUse,
  withStarts,
} from "../../../protocol/proof-sheet/workers-plan.ts"
import type { WallTime } from "../../../protocol/units.ts"
import type { Shedding } from "../../../protocol/witness/summaries.ts"
import type { PlacedEvent } from "../../portable/alerts/incident.ts"
import { newEvent } from "../../portable/alerts/new-event.ts"
import { dayMs, dayOf, type Meter, metered } from "../meter.ts"

export const limits = ["requests", "rowsRead", "rowsWritten"] as const
export type Limit = (typeof limits)[number]
export type Use = Readonly<Record<Limit, number>>

/** The state of the account. It has no counts, because each change costs each cluster a written row. */
export interface Budget {
  readonly day: number
  readonly clusters: number
  /** `shares`: only clusters that exceed their share shed. Otherwise all do. */
  readonly level: "shares" | BudgetShedding
}

export type BudgetShedding = Exclude<Shedding, "failure">

/** Below this part of each limit, a cluster may use more than its share. */
const sharedFrom = 0.5
/** Parts of a limit, including the reserve. The last 2 % cover the age of the meters. */
const shedFrom = { history: 0.93, reserve: 0.98 } as const

export function useOf({ posts, calls = 0, rowsRead = 0, rowsWritten }: Meter | WitnessUse): Use {
  return { requests: posts + calls, rowsRead, rowsWritten }
}

/** `undefined` while the account has plenty left. */
export function budgetOf(used: Use, clusters: number, now: WallTime): Budget | undefined {
  const keepalives = useOf(withStarts(signsOfLife(2)))
  const cron: Use = { ...cronUse, requests: cronUse.objectRequests }
  const committed = partAtMidnight(used, (limit) => clusters * keepalives[limit] + cron[limit], now)
  if (committed < sharedFrom) return undefined
  const needed = committed + budgetShares.votes * restOfDay(now)
  // An account with too many clusters must not lose its warnings on a forecast alone.
  const isReserve = needed >= shedFrom.reserve && partAtMidnight(used, () => 0, now) >= sharedFrom
  const level = isReserve ? "reserve" : needed >= shedFrom.history ? "history" : "shares"
  return { day: dayOf(now), clusters, level }
}

/** The cluster's own meter is enough to shed, because the registry may be late or down. */
export function sheddingOf(
  { meter, budget }: { readonly meter: Meter; readonly budget?: Budget | undefined },
  now: WallTime,
): BudgetShedding | undefined {
  if (meter.isUnlimited) return undefined
  const used = useOf(metered(meter, now, {}))
  const levels = [budgetOf(used, 1, now)?.level, budget?.day === dayOf(now) ? budget.level : undefined]
  if (levels.includes("reserve")) return "reserve"
  const keepalives = useOf(signsOfLife(2))
  const share = budgetShares.clusters / (budget?.clusters ?? 1)
  const isOverShare = partAtMidnight(used, (limit) => keepalives[limit], now) > share
  return isOverShare || levels.includes("history") ? "history" : undefined
}

/** Its id is the day, so each level is announced once a day. */
export function sheddingEvent(shedding: BudgetShedding, meter: Meter, now: WallTime): PlacedEvent {
  const { requests, rowsRead, rowsWritten } = useOf(metered(meter, now, {}))
  return newEvent(shedding === "reserve" ? "quota-reserve" : "quota-shedding", dayOf(now), {
    subject: "witness",
    at: now,
    detail: `this cluster today: ${requests} requests, ${rowsWritten} rows written, ${rowsRead} rows read`,
  })
}

/** The used part of the nearest limit, if the rest of the day costs `daily`. */
function partAtMidnight(used: Use, daily: (limit: Limit) => number, now: WallTime): number {
  return Math.max(...limits.map((limit) => (used[limit] + daily(limit) * restOfDay(now)) / freePlan[limit]))
}

function restOfDay(now: WallTime): number {
  return 1 - (now % dayMs) / dayMs
}
