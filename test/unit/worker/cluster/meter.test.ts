/** SPEC A5: the posting interval that the witness asks for keeps a degraded cluster within the free plan's day. */
import { describe, expect, test } from "vitest"
import { registrationOf } from "../../../../protocol/configuration/registration.ts"
import { cronUse, freePlan } from "../../../../protocol/proof-sheet/workers-plan.ts"
import { wallTime } from "../../../../protocol/units.ts"
import {
  emptyMeter,
  type Meter,
  metered,
  postingInterval,
  quotaNear,
  withKeepalives,
} from "../../../../worker/cluster/meter.ts"
import {
  parseConfiguration,
  type WitnessConfiguration,
} from "../../../../worker/portable/arbiter/configuration.ts"
import { configOf } from "../../../support/layouts.ts"

const midnight = Date.UTC(2040, 0, 1)
const day = 86_400_000

function registered(interval: number): WitnessConfiguration {
  const timings = { summary_interval_ms: interval, voice_ttl_ms: 10_000, claim_stagger_ms: 4_000 }
  const parsed = parseConfiguration(JSON.stringify(registrationOf(configOf("2x2", { timings }))))
  if (parsed.kind === "error") throw new Error(parsed.error.detail)
  return parsed.value
}

/** Both sites post whenever they may, and each post renews a lease. The alarm is set and the cron trigger calls. */
function splitDay(configuration: WitnessConfiguration, from: number): Meter {
  let meter = emptyMeter(wallTime(from))
  const next = configuration.sites.map((_, index) => from + index)
  for (let calls = 0; ;) {
    const at = Math.min(...next)
    if (at >= midnight + day) return meter
    const now = wallTime(at)
    if (calls * 90_000 < at - from) {
      calls += 1
      meter = metered(meter, now, { calls: 1, rowsWritten: 1 })
    }
    meter = metered(meter, now, { posts: 1, rowsWritten: 1 })
    next[next.indexOf(at)] = at + postingInterval(configuration, meter, now)
  }
}

describe("a cluster in a split", () => {
  test.each([100, 400, 1_000, 1_500, 1_754, 2_000, 3_333])(
    "[A5] that posts every %i ms works all day on the free plan",
    (interval) => {
      const { posts, calls = 0, rowsWritten } = splitDay(registered(interval), midnight)
      expect(posts + cronUse.workerRequests).toBeLessThan(freePlan.requests)
      expect(posts + calls + cronUse.objectRequests).toBeLessThan(freePlan.requests)
      expect(rowsWritten + cronUse.rowsWritten).toBeLessThan(freePlan.rowsWritten)
    },
  )

  test("[A5] is asked for no fewer posts than it is configured for, as long as the quota lasts", () => {
    const configuration = registered(2_000)
    const { posts } = splitDay(configuration, midnight)
    expect(posts).toBe(86_400)
    expect(quotaNear(configuration, splitDay(configuration, midnight), wallTime(midnight + day - 1))).toBe(
      false,
    )
  })
})

test("heartbeats that were not stored are counted by the time that has passed", () => {
  const configuration = registered(2_000)
  const since = { storedAt: wallTime(midnight), now: wallTime(midnight + day / 2), heard: 2, rowsPerWake: 20 }
  const { posts } = withKeepalives(emptyMeter(since.storedAt), configuration, since)
  expect(posts).toBe(3_168 / 2)
  const later = { ...since, now: wallTime(midnight + day + 1) }
  expect(
    withKeepalives(metered(emptyMeter(since.storedAt), since.storedAt, { posts: 9 }), configuration, later)
      .posts,
  ).toBe(0)
})
