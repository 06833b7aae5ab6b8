/** Rotations of the ring key that random runs seldom produce. Each returns what broke, or undefined. */

import { configOf, type LayoutName } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

export function formed(layout: LayoutName): World {
  const world = new World(configOf(layout), { seed: 7 })
  world.start()
  if (!world.runUntil(() => world.active("ledger").length === 1, 30_000)) throw new Error("no service")
  world.run(3_000)
  return world
}

export const rotate = (world: World, at = 1) => world.command(at, { kind: "key-rotate" })

export const nodesOf = (world: World) => [...world.hosts.keys()]

export const keysOf = (world: World): readonly string[] =>
  [...world.hosts.values()].map(({ ringKeys }) => `${ringKeys.kind} ${ringKeys.key}`)

/** All nodes have one key alone, with this id. */
export function settledOn(world: World, id: number): boolean {
  const [first = "", ...others] = keysOf(world)
  return first.startsWith(`settled ${id}.`) && others.every((each) => each === first)
}

const outcomeOf = (world: World): string | undefined =>
  world.runUntil(() => settledOn(world, 2), 30_000) ? world.violations[0] : `stuck: ${keysOf(world)}`

export const schedules = {
  /** A node is away from before the rotation until some time after it would have ended. */
  absent() {
    const world = formed("1x3")
    world.kill(3)
    rotate(world)
    world.run(5_000)
    world.start(3)
    return outcomeOf(world)
  },
  /** A node dies when it accepts both keys, and all others know that. */
  "dies-with-both"() {
    const world = formed("1x3")
    rotate(world)
    world.runUntil(() => world.core(1).rotation.has.length === 3, 5_000)
    world.kill(3)
    world.run(5_000)
    world.start(3)
    return outcomeOf(world)
  },
  /** A node that was left out returns before the old key is dropped, for which the others wait for another node. */
  "returns-left-out"() {
    const world = formed("1x3")
    const [, , third] = nodesOf(world)
    world.kill(3)
    rotate(world)
    world.run(12_000)
    world.kill(2)
    if (third !== undefined) world.command(1, { kind: "key-leave-out", node: third })
    world.run(2_000)
    world.start(3)
    world.run(5_000)
    world.start(2)
    return outcomeOf(world)
  },
  /** Two operators rotate at the same time, at nodes that do not hear each other. */
  "two-operators"() {
    const world = formed("1x3")
    for (const other of [1, 2]) world.cut(3, other)
    rotate(world, 1)
    rotate(world, 3)
    world.run(5_000)
    world.heal()
    return outcomeOf(world)
  },
  /** Node 2 has taken the key of node 3 in place of that of node 1, which does not know it and leaves node 3 out. */
  "left-out-with-its-key"() {
    return leaveOutWithItsKey(() => undefined)
  },
  /** As before, but node 2 has restarted since and has no session. */
  "left-out-with-its-key, then a restart"() {
    return leaveOutWithItsKey((world) => {
      world.kill(2)
      world.run(100)
      world.start(2)
      world.run(1_000)
    })
  },
} satisfies Readonly<Record<string, () => string | undefined>>

function leaveOutWithItsKey(meanwhile: (world: World) => void): string | undefined {
  const world = formed("1x3")
  const [, , third] = nodesOf(world)
  for (const other of [1, 2]) world.cut(3, other)
  // The first key that the simulator makes is the higher one.
  rotate(world, 3)
  world.run(500)
  rotate(world, 1)
  world.run(5_000)
  world.heal()
  for (const other of [2, 3]) world.cut(1, other)
  world.runUntil(() => keysOf(world)[1] === keysOf(world)[2], 5_000)
  world.kill(3)
  world.run(12_000)
  if (third !== undefined) world.command(1, { kind: "key-leave-out", node: third })
  world.run(1_000)
  meanwhile(world)
  world.heal()
  const isOne = () => keysOf(world)[0] === keysOf(world)[1] && world.active("ledger").length === 1
  return world.runUntil(isOne, 10_000) ? world.violations[0] : `stuck: ${keysOf(world)}`
}

export type ScheduleName = keyof typeof schedules
