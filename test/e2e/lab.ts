/**
 * A cluster of real processes for one test file: built and started before its first test, restored to health before each
 * (so a failure does not affect other tests), checked for exclusivity after each, and killed, by pid, after the last.
 */
import { afterAll, afterEach, beforeAll, beforeEach } from "vitest"
import { Lab, type LabPlan } from "../support/cluster/lab.ts"
import type { SitePlan } from "../support/cluster/layout.ts"

export { Lab, type LabPlan, lease, timeout } from "../support/cluster/lab.ts"

/**
 * Rights between sites in tests: as short as leaves room for two lost renewals on a busy machine. Half of the
 * profile's values, so that a test of what happens after a TTL takes some seconds.
 */
export const ttl = 4_000
export const ttlWaited = Math.ceil(ttl * 1.003)
export const quickSites: Readonly<Record<string, number>> = {
  voice_ttl_ms: ttl,
  mandate_ttl_ms: ttl,
  renewal_ms: 800,
  summary_interval_ms: 400,
  wan_heartbeat_ms: 400,
  wan_silent_ms: 2_000,
  claim_stagger_ms: 800,
}

/** Two sites of two nodes. */
export const twoByTwo: readonly SitePlan[] = [
  { name: "north", nodes: ["n1", "n2"] },
  { name: "south", nodes: ["s1", "s2"] },
]

/** Hooks for the current file. Its tests share the cluster. */
export function useLab(plan: LabPlan): Lab {
  return withHooks(new Lab(plan))
}

/** Like `useLab`, for a subclass. */
export function withHooks<Kind extends Lab>(lab: Kind): Kind {
  beforeAll(() => lab.open())
  beforeEach(() => lab.restore())
  afterEach(({ task }) => lab.examine(task.result?.state === "fail"))
  afterAll(() => lab.close())
  return lab
}
