/** Schedules with a copy of a machine (SPEC CP). Each returns what broke, as in `schedules.ts`. */

import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { calmRing } from "../../support/calm.ts"
import type { Likeness } from "../world/copies.ts"
import { World } from "../world/world.ts"

/** A pair whose witness looks for copies. Node 1 runs the service. */
export function watchedPair(config: ClusterConfig): World {
  const world = new World(config, { seed: 1 })
  world.witness.lookForCopies()
  world.start()
  world.run(25_000)
  if (world.active("ledger").join() !== "1") throw new Error("the service does not run on node 1")
  return world
}

export function witnessStatus(world: World, id: number): ReturnType<typeof statusOf>["witness"] {
  return statusOf(world.core(id), localTime(world.host(id), world.now)).witness
}

/** The power of node 1 fails, and node 2 has to take over at once. */
function failover(world: World): string | undefined {
  world.powerOff(1)
  const isTakenOver = world.runUntil(() => world.active("ledger").join() === "2", 5_000)
  world.run(60_000)
  return world.violations[0] ?? (isTakenOver ? undefined : "no failover")
}

/** All nodes are off, so that only its own agent can hold the copy back. */
const heldCopy = (likeness: Likeness) => (config: ClusterConfig) => {
  const world = watchedPair(config)
  world.powerOff(1, 2)
  world.copies.start(world.host(2), likeness)
  world.run(60_000)
  return world.violations[0]
}

function identicalCopy(config: ClusterConfig): string | undefined {
  const world = watchedPair(config)
  world.copies.start(world.host(2), "identical")
  world.run(100_000)
  const silent = [1, 2].find((id) => witnessStatus(world, id).copies?.length !== 1)
  if (silent !== undefined) return world.violations[0] ?? `node ${silent} names no copy`
  const broken = failover(world)
  // No ring represents the node any more.
  world.powerOff(2)
  world.run(100_000)
  return broken ?? world.violations[0]
}

/** The owner dies before the witness has confirmed the copy. */
function copyDuringFailover(config: ClusterConfig): string | undefined {
  const world = watchedPair(config)
  world.copies.start(world.host(2), "identical")
  world.run(2_000)
  return failover(world)
}

/** The machine was shut down to be cloned, so it and its copy start with the same incarnation. */
function copyOfStoppedMachine(config: ClusterConfig): string | undefined {
  const world = watchedPair(config)
  world.powerOff(2)
  const { disk } = world.host(2)
  world.run(5_000)
  // The copy is admitted, because node 1 is alone. It gets no vote, because node 1 has it.
  world.copies.start(world.host(2), "identical", { disk })
  world.run(60_000)
  world.start(2)
  world.run(40_000)
  return failover(world)
}

/** The copy starts while its node is cut off, posts with a higher incarnation, and is switched off. */
function lockedOut(config: ClusterConfig): string | undefined {
  const world = watchedPair(config)
  world.cut(1, 2)
  world.run(5_000)
  world.copies.start(world.host(2), "identical")
  world.run(10_000)
  world.copies.end()
  world.heal()
  world.run(15_000)
  return failover(world)
}

const pair = { layout: "1x2", config: { timings: calmRing } } as const

export const copySchedules = {
  "copy-without-address": { ...pair, play: heldCopy("no-ring-address") },
  "copy-on-other-machine": { ...pair, play: heldCopy("other-machine") },
  "identical-copy": { ...pair, play: identicalCopy },
  "copy-during-failover": { ...pair, play: copyDuringFailover },
  "copy-of-stopped-machine": { ...pair, play: copyOfStoppedMachine },
  "locked-out-by-copy": { ...pair, play: lockedOut },
}
