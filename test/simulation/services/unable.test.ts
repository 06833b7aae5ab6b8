/**
 * Nodes that are unable to run a service for a while, among crashes of agents and of control processes (SPEC S23): once
 * nothing is in the way, the service runs again automatically. No operator starts it or cleans up. `SEEDS=100` runs more.
 */
import { expect, test } from "vitest"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { layoutsOr } from "../../support/layouts.ts"
import { overviewOf } from "../faults/chaos.ts"
import { Faults } from "../faults/faults.ts"
import { World } from "../world/world.ts"

const faults = [
  [12, "obstacle"],
  [2, "kill"],
  [5, "start"],
  [2, "control"],
] as const

/** The longest wait between two looks, and a new membership of all nodes. */
const bound = 15_000

const layouts = layoutsOr("1x3", "1x2", "2x2")
const seeds = Array.from({ length: Number(process.env.SEEDS ?? 1) }, (_, seed) => seed)
const runs = layouts.flatMap((layout) => seeds.map((seed) => ({ layout, seed })))

function comesBack(world: World): string {
  return world.runUntil(() => world.active("ledger").length === 1, bound) ? "it is back" : overviewOf(world)
}

test.each(runs)("[S23] [P1] $layout, seed $seed: the service recovers automatically", ({ layout, seed }) => {
  const random = createRandom(seed)
  const world = new World(calmConfigOf(layout), { seed })
  const drawn = new Faults(world, random, faults)
  world.start()
  for (let count = 0; count < 40; count++) {
    world.run(100 + draw(random) * 3000)
    drawn.next()
  }
  drawn.mend()
  expect(comesBack(world)).toBe("it is back")
  const outage = 1000 + draw(random) * 40_000
  for (const id of world.hosts.keys()) world.obstruct(id, "ledger", outage)
  world.run(outage)
  expect(world.active("ledger")).toEqual([])
  expect(comesBack(world)).toBe("it is back")
  // A new control process cannot know what ended the service if nothing is in the way any more.
  const failures = world.log
    .filter(({ event }) => event === "service-failed")
    .map(({ fields }) => fields.detail)
  expect(failures.filter((detail) => detail !== "found not running")).toEqual([])
  expect(world.violations).toEqual([])
})
