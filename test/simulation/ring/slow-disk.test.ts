/** A node that returns begins at its stored ring sequence, so the others have to store a higher one. */
import { expect, test } from "vitest"
import { service } from "../../support/config-builder.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

test.each([1, 2])("[R8] a slow disk costs no service when a node returns, seed %i", (seed) => {
  const world = new World(configOf("1x2", { service: [service("web", selfLease)] }), { seed, diskDelay: 500 })
  world.start()
  expect(world.runUntil(() => world.active("web").length === 1, 20_000)).toBe(true)
  const [owner = 0] = world.active("web")
  const other = owner === 1 ? 2 : 1
  world.powerOff(other)
  world.run(12_000)
  expect(world.active("web")).toEqual([owner])
  const before = world.log.length
  world.start(other)
  world.run(12_000)
  expect(world.core(owner).view?.members).toHaveLength(2)
  expect(world.log.slice(before).filter(({ event }) => event === "service-stopping")).toEqual([])
})
