/** SPEC G2, G3: the timeout and the buckets of a renewal. */
import * as fc from "fast-check"
import { expect, test } from "vitest"
import { renewalOf, timeoutsOf } from "../../../../node-agent/host/kernel/gate/lease-rules.ts"
import { gateLoss, slowdownMax } from "../../../../protocol/handover.ts"
import { adjustedInstant, millis, wallTime } from "../../../../protocol/units.ts"

function renew(left: number, tick: number, lease = 45, wall = 1_800_000_000_000) {
  const at = { wall: wallTime(wall), monotonic: adjustedInstant(0) }
  return renewalOf(2, adjustedInstant(left), at, { lease, tick: millis(tick) })
}

test("[G2] [G3] [T19] timeout and buckets end before the deadline, and no earlier than the timings allow for", async () => {
  const leases = fc.oneof(fc.constantFrom(45, 180, 400, 2_000), fc.integer({ min: 33, max: 60_000 }))
  const walls = fc.integer({ min: 0, max: 4_000_000_000_000 })
  const ticks = fc.constantFrom(1, 10 / 3, 4, 10)
  const property = fc.property(leases, walls, ticks, fc.nat(1000), (lease, wall, tick, share) => {
    const left = ((1 - slowdownMax) * lease * share) / 1000
    const loss = gateLoss(millis(tick), millis(lease))
    const renewal = renew(left, tick, lease, wall)
    if (renewal === undefined) return void expect(left).toBeLessThanOrEqual(loss)
    const { firstBucket, buckets, bits, timeout } = renewal
    const startOf = (bucket: number) =>
      Number((BigInt(bucket) << BigInt(bits)) - BigInt(wall) * 1_000_000n) / 1e6
    expect(startOf(firstBucket)).toBeLessThanOrEqual(0)
    expect(startOf(firstBucket + buckets)).toBeLessThanOrEqual(left)
    expect(startOf(firstBucket + buckets)).toBeGreaterThan(left - loss)
    expect(timeout).toBeLessThanOrEqual(left - 2 * tick)
    expect(timeout - 2 * tick).toBeGreaterThan(left - loss - 1.001)
    expect(timeoutsOf({ lease, tick: millis(tick) })).toContain(timeout)
  })
  await fc.assert(property, { numRuns: 2_000 })
})

test.each([
  [1, 38],
  [10 / 3, 33],
  [4, 32],
  [10, 20],
])("[G2] with a tick of %s ms, the timeout for 40.5 ms is two ticks shorter", (tick, timeout) => {
  expect(renew(40.5, tick)?.timeout).toBe(timeout)
})

test.each([
  [4, 11.9],
  [10, 29.9],
])("[G2] with a tick of %s ms, %f ms open nothing, because the timeout might never expire", (tick, left) => {
  expect(renew(left, tick)).toBeUndefined()
  expect(renew(left + 0.2, tick)).toBeDefined()
})

test("[G2] a deadline beyond the longest lease gets the longest timeout that has a rule", () => {
  expect(renew(2_000, 4)).toMatchObject({ timeout: 64, buckets: 24 })
})
