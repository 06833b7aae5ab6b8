/** Faults in quick succession, with late, lost and repeated posts, while votes are woken and given back. */
import { expect, test } from "vitest"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { timingsOfNewClusters } from "../../../protocol/configuration/profiles.ts"
import { configOf } from "../../support/layouts.ts"
import { isLongRun } from "../../support/long-run.ts"
import { everywhere, replicated } from "../replicas/chaos.ts"
import { longAlone, newCluster, Watched, withBriefVotes } from "./watched.ts"

const seeds = Array.from({ length: isLongRun ? 10 : 2 }, (_, index) => index + 1)

test.each(["1x2", "2x1", "2x2", "2x3"] as const)("[W11] [W30] [W31] [M14] a storm in %s", (layout) => {
  for (const seed of seeds)
    expect(storm(configOf(layout, withBriefVotes("always")), seed), `seed ${seed}`).toBeUndefined()
})

test.each(["2x1", "2x2"] as const)("[M14] [RS23] a storm in %s with replicas", (layout) => {
  const config = everywhere(replicated(configOf(layout, { timings: timingsOfNewClusters })))
  for (const seed of seeds) expect(storm(config, seed), `seed ${seed}`).toBeUndefined()
})

const delays = isLongRun ? [0, 0.3, 0.6, 1, 200, 402] : [0, 0.6]

test.each([
  ["isolate", 3],
  ["freeze", 2],
  ["isolate", 1],
] as const)("[M14] %s node %i between the order and the idle claim", (fault, id) => {
  for (const [index, delay] of delays.entries()) {
    const world = longAlone(configOf("2x3", newCluster), index + 1)
    world.uplink.faults = { replyLost: 0, relayed: 0.5, late: 0.1 }
    world.heal()
    expect(world.runUntil(() => world.core(1).view?.underWay.has("rest:main") === true, 10_000)).toBe(true)
    world.run(delay)
    world[fault](id)
    world.run(2_000)
    if (fault === "freeze") world.thaw(id)
    world.heal()
    world.run(1_500)
    expect(world.finish(), `after ${delay} ms`).toBeUndefined()
  }
})

function storm(config: ClusterConfig, seed: number): string | undefined {
  const world = new Watched(config, seed)
  const random = createRandom(seed)
  const upTo = (most: number) => most * draw(random)
  const ids = [...world.hosts.keys()]
  const sites = world.config.sites.map(({ name }) => name)
  const [a = 1, b = 2] = sites.length > 1 ? sites : ids
  world.uplink.faults = { replyLost: 0.1, relayed: 0.2, late: 0.05 }
  world.replyDelay = () => (draw(random) < 0.3 ? upTo(4_000) : 0)
  // Every second storm begins with a long vote.
  if (seed % 2 === 0) world.cut(a, b)
  if (seed % 2 === 0) world.run(50_000)
  for (let turn = 0; turn < 30; turn++) {
    const [id = 1, kind, time] = [ids[Math.floor(upTo(ids.length))], upTo(10), upTo(5_000)]
    const site = world.host(id).site
    const stop = (nodes: readonly number[]) => {
      const running = nodes.filter((each) => world.host(each).node !== undefined && !world.host(each).frozen)
      world.powerOff(...running)
      if (running.length > 0) world.after(time, () => world.start(...running))
    }
    if (kind < 5) world.cuts.has(`${a}>${b}`) ? world.join(a, b) : world.cut(a, b)
    else if (kind < 6) stop([id])
    else if (kind < 7) stop(ids.filter((each) => world.host(each).site === site))
    else if (kind < 8) {
      world.cut(site, "@witness")
      world.after(2 * time, () => world.join(site, "@witness"))
    } else if (kind < 9) {
      world.isolate(id)
      world.after(time, () => [...ids, "@witness"].map((other) => world.join(id, other)))
    } else if (world.host(id).node !== undefined && !world.host(id).frozen) {
      world.freeze(id)
      world.after(time, () => world.thaw(id))
    }
    world.run(upTo(3_000))
  }
  world.run(10_000)
  return world.finish()
}
