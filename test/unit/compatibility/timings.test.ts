/** Timings that version 0.1.0 accepted are still accepted: a cluster keeps its file when it is upgraded. */
import * as fc from "fast-check"
import { expect, test } from "vitest"
import { brokenTimingRules } from "../../../protocol/configuration/checks/timings.ts"
import type { Timings } from "../../../protocol/configuration/cluster.ts"
import { profiles } from "../../../protocol/configuration/profiles.ts"
import { millis, stretched } from "../../../protocol/units.ts"

/** The rules T1 to T15 of the release, each as the slack that is left. */
const slackBefore = (t: Timings): readonly number[] => {
  const lease = stretched(t.lease, t.rho)
  return [
    t.lease - t.heartbeat - 2 * t.pass - t.misses * t.retransmit - t.lateness,
    (t.misses - 1) * t.retransmit - t.pass - t.lateness,
    t.heartbeat - 2 * t.pass,
    t.gatherWait - t.retransmit - t.lateness,
    t.lease - t.gatherWait,
    t.voiceTtl - 3 * t.renewal,
    t.mandateTtl - 3 * t.renewal,
    t.voiceTtl - 3 * t.summaryInterval,
    t.mandateTtl - 3 * t.summaryInterval,
    t.voiceTtl - lease - t.gatherWait - t.renewal,
    t.mandateTtl - t.heartbeat - t.misses * t.retransmit - t.gatherWait - lease - t.renewal,
    t.wanSilent - 3 * t.wanHeartbeat,
    t.mandateTtl - t.wanSilent,
    t.claimStagger - t.wanHeartbeat,
    t.claimStagger - t.summaryInterval,
  ]
}

/** Lengths that lie around those that the rules demand, so that about half of all sets are valid. */
const between = (low: number, high: number) => fc.integer({ min: low, max: high }).map(millis)

const timings = fc
  .record({
    profile: fc.constantFrom(...Object.values(profiles)),
    voiceTtl: between(1_000, 12_000),
    mandateTtl: between(1_000, 12_000),
    renewal: between(100, 2_500),
    summaryInterval: between(100, 2_500),
    wanHeartbeat: between(100, 1_000),
    wanSilent: between(300, 5_000),
    claimStagger: between(100, 4_000),
  })
  .map(({ profile, ...written }): Timings => ({ ...profile, ...written }))

test("[T1-T15] every set of timings that version 0.1.0 accepted is accepted", async () => {
  let valid = 0
  await fc.assert(
    fc.property(timings, (each) => {
      if (slackBefore(each).some((slack) => slack < 0)) return
      valid += 1
      expect(brokenTimingRules(each)).toEqual([])
    }),
    { numRuns: 20_000 },
  )
  expect(valid).toBeGreaterThan(500)
})
