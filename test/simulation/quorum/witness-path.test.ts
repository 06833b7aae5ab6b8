/** SPEC W17: a witness that refuses for a long time, or answers after the timeout of each post. */
import { expect, test } from "vitest"
import { calmConfigOf } from "../../support/calm.ts"
import { World } from "../world/world.ts"

const isAt = (world: World, ...ids: readonly number[]) =>
  world.active("ledger").some((id) => ids.includes(id))

function formed(): World {
  const world = new World(calmConfigOf("2x2"), { seed: 1 })
  world.start()
  expect(world.runUntil(() => isAt(world, 1, 2), 30_000)).toBe(true)
  world.run(60_000)
  return world
}

function postsIn(world: World, duration: number): number {
  const total = () => [1, 2, 3, 4].reduce((sum, id) => sum + world.core(id).witness.counter, 0)
  const before = total()
  world.run(duration)
  return total() - before
}

test.each([
  ["a node", [1], [2]],
  ["a site", [1, 2], [3, 4]],
])(
  "[W17] posts slow down while the quota is used up, until the loss of %s needs the vote",
  (_, lost, heirs) => {
    const world = formed()
    world.uplink.refusal = "cloudflare-quota"
    world.run(120_000)
    // Without backoff, each of the two sites posts every 2 s.
    expect(postsIn(world, 60_000)).toBeLessThan(20)
    expect(world.core(world.core(1).view?.coordinator ?? 1).witness.reason).toBe("cloudflare-quota")
    world.powerOff(...lost)
    world.run(30_000)
    expect(isAt(world, ...heirs)).toBe(false)
    const asker = world.core(heirs[0] ?? 0).view?.coordinator ?? 0
    const before = world.core(asker).witness.counter
    world.run(10_000)
    expect(world.core(asker).witness.counter - before).toBeGreaterThanOrEqual(4)
    world.uplink.refusal = undefined
    expect(world.runUntil(() => isAt(world, ...heirs), 15_000)).toBe(true)
    expect(world.violations).toEqual([])
  },
)

test("[W17] a node takes over although every answer of the witness comes after its timeout", () => {
  const world = formed()
  world.uplink.slow = 1_250
  world.powerOff(1)
  expect(world.runUntil(() => isAt(world, 2), 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})
