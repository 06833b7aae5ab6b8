/** SPEC A5: when the account is warned. */
import { expect, test } from "vitest"
import { wallTime } from "../../../../protocol/units.ts"
import {
  type Account,
  accountAt,
  shortageEvents,
  shortageOf,
  withMeters,
} from "../../../../worker/cluster/budget/account.ts"
import { emptyMeter, metered } from "../../../../worker/cluster/meter.ts"

const midnight = Date.UTC(2040, 0, 1)

/** The hour of the first warning, if `clusters` have each made `postsBy(hour)` requests. They report every 4 min. */
function warnedAt(clusters: number, postsBy: (hour: number, cluster: number) => number): number | undefined {
  let account: Account | undefined
  for (let minute = 1; minute < 1_440; minute += 1) {
    const now = wallTime(midnight + minute * 60_000)
    account = accountAt(account, now)
    if (shortageEvents(shortageOf(account, now), now).length > 0) return minute / 60
    const due = Array.from({ length: clusters }, (_, index) => index).filter(
      (index) => (index + minute) % 4 === 0,
    )
    const meters = due.map((index) => [
      index,
      metered(emptyMeter(now), now, { posts: postsBy(minute / 60, index) }),
    ])
    account = withMeters(account, Object.fromEntries(meters), now)
  }
  return undefined
}

test("[A5] an account that ends its day at 96 % is never warned", () => {
  expect(warnedAt(20, (hour) => (4_340 * hour) / 24)).toBeUndefined()
})

test("[A5] nor is one cluster that is in a split all day", () => {
  expect(warnedAt(1, (hour) => (87_000 * hour) / 24)).toBeUndefined()
})

test("[A5] a split in the evening is reported in time, although the day's average would fit", () => {
  const posts = (hour: number, cluster: number): number =>
    (4_340 * hour) / 24 + (cluster === 0 ? 3_600 * Math.max(0, hour - 21) : 0)
  // The quota ends at 23:06.
  expect(warnedAt(20, posts)).toBeGreaterThan(21)
  expect(warnedAt(20, posts)).toBeLessThan(21.75)
})
