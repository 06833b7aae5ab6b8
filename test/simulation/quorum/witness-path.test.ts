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
    // The ticket has expired, so it goes to the site that reaches the witness first.
    expect(world.runUntil(() => isAt(world, ...heirs, 3, 4), 15_000)).toBe(true)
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

test.each(["cloudflare-quota", "refused:unavailable"])(
  "[W17] a survivor sends no storm during %s, and takes over as soon as it ends",
  (refusal) => {
    const world = formed()
    const posts = () => world.core(2).witness.counter
    world.uplink.refusal = refusal
    world.powerOff(1)
    world.run(20_000)
    const before = posts()
    world.run(20_000)
    expect(posts() - before).toBeLessThanOrEqual(10)
    world.uplink.refusal = undefined
    expect(world.runUntil(() => world.core(2).witness.failures === 0, 2_600)).toBe(true)
    expect(world.runUntil(() => isAt(world, 2, 3, 4), 15_000)).toBe(true)
    expect(world.violations).toEqual([])
  },
)

test.each([
  ["a node", [1], [2]],
  ["a site", [1, 2], [3, 4]],
])("[W17] a pause that is still running does not delay the takeover from %s", (_, lost, heirs) => {
  const takeoverAfter = (refusal: string | undefined): number => {
    const world = formed()
    world.uplink.refusal = refusal
    if (refusal !== undefined) world.run(100_000)
    expect([1, 2].some((id) => world.core(id).witness.failures > 1)).toBe(refusal !== undefined)
    world.uplink.refusal = undefined
    const from = world.now
    world.powerOff(...lost)
    expect(world.runUntil(() => isAt(world, ...heirs), 30_000)).toBe(true)
    return world.now - from
  }
  expect(takeoverAfter("cloudflare-quota")).toBeLessThan(takeoverAfter(undefined) + 500)
})

test("[W17] a holder of the vote retries at the full rate while its lease lasts", () => {
  const world = formed()
  world.powerOff(1)
  world.run(30_000)
  world.uplink.refusal = "cloudflare-quota"
  const node = world.core(2)
  expect(world.runUntil(() => node.witness.failures > 0, 30_000)).toBe(true)
  Object.assign(node, { witness: { ...node.witness, failures: 100 } })
  world.run(1_500)
  expect(node.witness.failures).toBeGreaterThanOrEqual(103)
})
