/** [LC14] A cluster of one site gets a witness, or loses it, while agents run. */
import { describe, expect, test } from "vitest"
import { accepted, key, type Plain, parse, twoSites, witness } from "../../support/config-builder.ts"
import { apply, calmCluster, changeableWorld, versions } from "../../support/configurations.ts"
import { documentOf } from "../faults/documents.ts"
import type { World } from "../world/world.ts"

const breaking = { site: [{ name: "north", tie_breaker: "n1" }] }
const withWitness = (version: number): Plain => calmCluster(2, version)
const without = (version: number): Plain => calmCluster(2, version, breaking)

function started(plain: Plain): World {
  const world = changeableWorld(plain, 5)
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
  world.run(3_000)
  return world
}

const epochOf = (world: World) => world.epochOf(world.active("ledger")[0] ?? 0, "ledger")

test("a witness that joins lets either node continue alone", () => {
  const world = started(without(1))
  const epoch = epochOf(world)
  expect(apply(world, 1, withWitness(2))).toContain("version 2 is active")
  world.witness.register(accepted(parse(withWitness(2))))
  world.run(10_000)
  expect(epochOf(world)).toBe(epoch)
  world.kill(1)
  expect(world.runUntil(() => world.active("ledger").join() === "2", 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("a witness that goes leaves the decision to the nodes", () => {
  const world = started(withWitness(1))
  const epoch = epochOf(world)
  expect(apply(world, 2, without(2))).toContain("version 2 is active")
  world.witnessUp = false
  world.run(10_000)
  expect(epochOf(world)).toBe(epoch)
  world.kill(2)
  expect(world.runUntil(() => world.active("ledger").join() === "1", 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[LC20] a witness that gets another key lets either node continue alone", () => {
  const world = started(withWitness(1))
  const epoch = epochOf(world)
  expect(apply(world, 1, calmCluster(2, 2, { witness: { ...witness, public_key: key(1001) } }))).toContain(
    "version 2 is active",
  )
  world.run(10_000)
  expect(epochOf(world)).toBe(epoch)
  world.kill(1)
  expect(world.runUntil(() => world.active("ledger").join() === "2", 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})

describe("two memberships are never quorate by different configurations", () => {
  test.each([
    ["with a new witness", without(1), withWitness(2)],
    ["without the former one", withWitness(1), without(2)],
  ])("%s, wherever the nodes are cut off from each other", (_, from, to) => {
    for (const at of [1, 2]) {
      for (let delay = 0; delay < 48; delay += 4) {
        const world = started(from)
        if (from.witness === undefined) world.witness.register(accepted(parse(to)))
        world.command(at, { kind: "configure", document: documentOf(to) })
        world.run(delay)
        world.cut(1, 2)
        world.run(15_000)
        expect({ at, delay, violations: world.violations }).toEqual({ at, delay, violations: [] })
        world.heal()
        expect(world.runUntil(() => world.active("ledger").length === 1, 40_000)).toBe(true)
        expect(versions(world)).toHaveLength(2)
      }
    }
  })
})

test("what would touch the tickets of several sites, or two witnesses at once, is refused", () => {
  const other = calmCluster(2, 2, { witness: { url: "https://other.example.net", public_key: key(1001) } })
  expect(apply(started(withWitness(1)), 1, other)).toContain("apply a version without [witness]")
  const { witness: none, ...rest } = twoSites()
  expect(apply(started({ ...twoSites(), version: 1 }), 1, { ...rest, version: 2 })).toContain("[LC14]")
})
