/**
 * What the witness costs, computed: the use of a day, what fits the free plan, and a month of the paid one.
 */
import { describe, expect, test } from "vitest"
import { witnessCost } from "../../../../protocol/proof-sheet/workers-plan.ts"
import { configOf } from "../../../support/layouts.ts"

describe("the witness's cost", () => {
  test("[A5] two sites at 2 s fit the free plan, also while both depend on the witness's vote", () => {
    expect(witnessCost(configOf("2x2"))).toMatchObject({
      healthy: { posts: 3_168, rowsWritten: 960, rowsRead: 93_600 },
      degraded: { posts: 86_400, calls: 576, rowsWritten: 87_360 },
      healthyOnFreePlan: 12,
      sitesOnReserve: 1,
      fitsFreePlan: true,
    })
  })

  test("one site sends heartbeats while its membership has quorum alone", () => {
    expect(witnessCost(configOf("1x2"))).toMatchObject({
      healthy: { posts: 2_880, rowsWritten: 960 },
      degraded: { posts: 43_200, rowsWritten: 44_160 },
    })
  })

  test("posts that are too frequent do not fit; at the interval named they do", () => {
    const timings = { summary_interval_ms: 1500, renewal_ms: 1500 }
    const cost = witnessCost(configOf("2x2", { timings }))
    expect(cost.fitsFreePlan).toBe(false)
    const { fittingInterval: enough } = cost
    expect(enough).toBeGreaterThan(1754)
    expect(
      witnessCost(configOf("2x2", { timings: { ...timings, summary_interval_ms: enough } })).fitsFreePlan,
    ).toBe(true)
    expect(
      witnessCost(configOf("2x2", { timings: { ...timings, summary_interval_ms: enough - 10 } }))
        .fitsFreePlan,
    ).toBe(false)
  })

  test("a month of the paid plan costs less than ten cents for a healthy cluster", () => {
    const { healthyMonth, degradedMonth } = witnessCost(configOf("2x2"))
    expect(healthyMonth).toBeLessThan(0.1)
    expect(healthyMonth).toBeGreaterThan(0.05)
    // 2.6 million posts and as many rows.
    expect(degradedMonth).toBeGreaterThan(2.592 * (0.3 + 0.15 + 1))
  })
})
