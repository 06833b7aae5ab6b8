/** One cable carries a pair's only link and its virtual IP, and both nodes still reach the witness. */
import { expect, test } from "vitest"
import { calmRing } from "../../support/calm.ts"
import { type Plain, service } from "../../support/config-builder.ts"
import { configOf, ipService, selfLease } from "../../support/layouts.ts"
import { statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"

/** Node 1 has the witness's vote before it notices the missing carrier. */
function pulled(layout: "1x2" | "2x2", duration: number, ...others: readonly Plain[]) {
  const config = configOf(layout, { service: [service("web", ipService), ...others], timings: calmRing })
  const world = new World(config, { seed: 1 })
  world.start()
  world.run(20_000)
  world.freeze(2)
  world.cut(1, 2)
  world.cut(2, 1)
  world.run(10_000)
  world.thaw(2)
  expect(world.active("web")).toEqual([1])
  world.obstruct(1, "web", duration)
  return { world, ttl: config.timings.voiceTtl }
}

test.each(["1x2", "2x2"] as const)("[VL11] %s: another node takes the service over", (layout) => {
  const { world, ttl } = pulled(layout, 600_000)
  world.run(3 * ttl)
  expect(world.active("web")).toHaveLength(1)
  expect(world.runUntil(() => world.active("web").length === 0, 3 * ttl)).toBe(false)
  expect(world.violations).toEqual([])
})

test("[VL11] a service that still runs is not given up", () => {
  const { world, ttl } = pulled("1x2", 600_000, service("batch", selfLease))
  expect(world.runUntil(() => world.active("batch")[0] !== 1, 3 * ttl)).toBe(false)
})

test("[VL11] quorum returns if the other node is dead, and the service returns with the cable", () => {
  const { world, ttl } = pulled("1x2", 60_000)
  const before = statusAt(world, 1).rights.voice.held
  world.powerOff(2)
  world.run(3 * ttl)
  expect([before, statusAt(world, 1).rights.voice.held]).toEqual([true, true])
  expect(world.runUntil(() => world.active("web")[0] === 1, 60_000)).toBe(true)
  expect(world.violations).toEqual([])
})
