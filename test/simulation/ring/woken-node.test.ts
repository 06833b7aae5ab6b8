/**
 * SPEC R5.9, R7.5, R9.3: a node that wakes from a stall first reads the frames that have waited in its socket,
 * among them the joins that accused it. Its return must not push a healthy node out of the ring.
 */
import { expect, test } from "vitest"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { initialised, invited, withSettings } from "../../support/invited.ts"
import { isLongRun } from "../../support/long-run.ts"
import { World } from "../world/world.ts"

const pair = invited(initialised("industrial", "witness"), 2).active
const three = invited(initialised("industrial"), 3).active
const four = invited(initialised("industrial"), 4).active

const factor = Number(process.env.SEEDS ?? 1) * (isLongRun ? 5 : 1)
const seeds = (count: number) => Array.from({ length: count * factor }, (_, index) => index + 1)

/** The seed draws which node stalls, and when. A hop takes as long as between real agents. */
function stall(config: ClusterConfig, seed: number, stalled = 1 + (seed % config.nodes.length)) {
  const random = createRandom(Math.imul(seed, 0x846ca68b))
  const between = (least: number, most: number) => least + (most - least) * draw(random)
  const world = new World(config, { seed, jitter: 0.2, lanDelay: 0.1 })
  world.start()
  world.run(between(3_000, 3_200))
  world.processors.cost = { step: 0.45 }
  world.freeze(stalled)
  return { world, stalled, between }
}

/** Wakes the node, and returns the services that other nodes stop from then on. */
function expectReturn(world: World, stalled: number, meanwhile?: () => void) {
  const logged = world.log.length
  // Each waiting event takes CPU time, so the peers act while the node catches up.
  const host = world.host(stalled)
  for (const event of host.held.splice(0)) world.processors.run(host, event)
  world.thaw(stalled)
  meanwhile?.()
  world.run(4_000)

  const log = world.log.slice(logged).filter(({ node }) => node !== stalled)
  const others = [...world.hosts.keys()].filter((id) => id !== stalled)
  for (const { fields } of log.filter(({ event }) => event === "view-installed"))
    expect(String(fields.members).split(",").map(Number)).toEqual(expect.arrayContaining(others))
  expect(world.core(stalled).view?.members).toHaveLength(world.hosts.size)
  expect(world.active("s1")).toHaveLength(1)
  expect(world.violations).toEqual([])
  return log.filter(({ event }) => event === "service-stopping")
}

test.each(seeds(12))(
  "[R7] seed %i: a node wakes up after a second, while another one is briefly late",
  (seed) => {
    const { world, stalled, between } = stall(three, seed)
    world.run(between(700, 1_700))
    const late = stalled === 3 ? 2 : 3
    const delay = () => {
      world.runUntil(() => world.core(stalled).membership.kind === "gather", 200)
      world.freeze(late)
      world.run(between(40, 70))
      world.thaw(late)
    }
    expect(expectReturn(world, stalled, delay)).toEqual([])
  },
)

test.each(seeds(3))("[R5] seed %i: a node wakes up after more than a minute", (seed) => {
  for (const config of [pair, three]) {
    const { world, stalled, between } = stall(config, seed)
    world.run(between(60_000, 120_000))
    expect(expectReturn(world, stalled)).toEqual([])
  }
})

test.each(seeds(16))("[R9] seed %i: a node wakes up while the others form a ring without it", (seed) => {
  const { world, stalled, between } = stall(four, seed)
  const other = world.core(stalled === 1 ? 2 : 1)
  expect(world.runUntil(() => other.membership.kind === "gather", 1_000)).toBe(true)
  world.run(between(0, 4))
  const logged = world.log.length
  // The ring may have to form twice, which can outlast the rest of the lease (SPEC S6.2).
  expectReturn(world, stalled)
  expect(world.log.slice(logged).filter(({ fields }) => fields.reason === "commit-unanswered")).toEqual([])
})

/** The last node wakes while the others accuse `lost`: itself, or a dead node. Counts the stops. */
function stopsAfterWaking(config: ClusterConfig, seed: number, lost: number): number {
  const { world, stalled, between } = stall(config, seed, config.nodes.length)
  if (lost !== stalled) {
    world.run(1_500)
    world.powerOff(lost)
  }
  const logged = world.log.length
  expect(world.runUntil(() => world.core(1).membership.kind === "gather", 1_000)).toBe(true)
  world.run(between(0, 6))
  const host = world.host(stalled)
  if (lost === stalled) for (const event of host.held.splice(0)) world.processors.run(host, event)
  world.thaw(stalled)
  world.run(2_000)
  expect(world.active("s1")).toHaveLength(1)
  expect(world.violations).toEqual([])
  return world.log.slice(logged).filter(({ event }) => event === "service-stopping").length
}

test.each([
  { what: "it is accused", nodes: 4, lost: 4 },
  { what: "a dead node is accused", nodes: 5, lost: 3 },
])("[S6] a longer lease saves the service if a node wakes just as $what", ({ nodes, lost }) => {
  const file = invited(initialised("industrial"), nodes)
  const { lease, gatherWait } = file.active.timings
  const longer = withSettings(file, { lease_ms: lease + 2 * gatherWait }).active
  const restarting = seeds(24).filter((seed) => stopsAfterWaking(file.active, seed, lost) > 0)
  expect(restarting).not.toEqual([])
  for (const seed of restarting) expect(stopsAfterWaking(longer, seed, lost), `seed ${seed}`).toBe(0)
})
