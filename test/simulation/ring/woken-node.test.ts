/**
 * SPEC R7.5: a node that wakes from a stall first reads the frames that have waited in its socket, among them
 * the joins that accused it. Its return must not push a healthy member out of the ring.
 */
import { expect, test } from "vitest"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { initialised, invited } from "../../support/invited.ts"
import { isLongRun } from "../../support/long-run.ts"
import { World } from "../world/world.ts"

const config = invited(initialised("industrial"), 3).active
const seeds = Array.from(
  { length: Number(process.env.SEEDS ?? 1) * (isLongRun ? 100 : 20) },
  (_, at) => at + 1,
)

/** Unlike `thaw`, this charges CPU time for each waiting event, so the peers act while the node catches up. */
function thawSlowly(world: World, id: number): void {
  const host = world.host(id)
  for (const event of host.held.splice(0)) world.processors.run(host, event)
  world.thaw(id)
}

test.each(seeds)("[R7] seed %i: the others keep their ring and service when a node wakes up", (seed) => {
  const random = createRandom(Math.imul(seed, 0x846ca68b))
  const stalled = 1 + (seed % 3)
  const world = new World(config, { seed, jitter: 0.2, lanDelay: 0.1 })
  world.start()
  world.run(3_000 + 200 * draw(random))
  world.processors.cost = { step: 0.5 + draw(random), cores: draw(random) < 0.5 ? 2 : 3 }
  world.freeze(stalled)
  world.run(1_500 + 1_000 * draw(random))
  const logged = world.log.length
  thawSlowly(world, stalled)
  world.run(2_500)

  const ofOthers = world.log.slice(logged).filter(({ node }) => node !== stalled)
  const rings = ofOthers.filter(({ event }) => event === "commit").map(({ fields }) => fields.members)
  expect(new Set(rings)).toEqual(new Set(["1,2,3"]))
  expect(ofOthers.filter(({ event }) => event === "node-down" || event === "service-stopping")).toEqual([])
  expect(world.active("s1")).toHaveLength(1)
  expect(world.violations).toEqual([])
})
