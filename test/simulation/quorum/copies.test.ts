/** Copies of machines. The schedules that the mutations need are in `copy-schedules.ts`. */
import { describe, expect, test } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { configOf } from "../../support/layouts.ts"
import { runChaos } from "../faults/chaos.ts"
import { copyFaults } from "../faults/tables.ts"
import type { World } from "../world/world.ts"
import { watchedPair, witnessStatus } from "./copy-schedules.ts"

const pair = () => watchedPair(configOf("1x2", { timings: calmRing }))
const runsOn = (world: World, id: number, limit: number): boolean =>
  world.runUntil(() => world.active("ledger").join() === String(id), limit)

function reclaim(world: World, id: number): unknown {
  const request = world.command(id, { kind: "witness-reclaim" })
  world.run(3_000)
  return world.answers.find((answer) => answer.request === request)?.result
}

describe("a node that starts alone after its whole site has died", () => {
  function restarted(): World {
    const world = pair()
    world.powerOff(1, 2)
    world.start(2)
    world.run(5_000)
    return world
  }

  test("[CP3] gets the witness's vote once the ring has missed a heartbeat, and no alert is raised", () => {
    const world = restarted()
    expect(witnessStatus(world, 2).reason).toBe("node-runs-elsewhere")
    expect(runsOn(world, 2, 45_000)).toBe(true)
    expect(witnessStatus(world, 2)).toMatchObject({ reason: undefined, copies: undefined })
    expect(world.violations).toEqual([])
  })

  test("[CP6] gets it immediately after `witness reclaim`", () => {
    const world = restarted()
    expect(reclaim(world, 2)).toMatchObject({ kind: "done" })
    expect(runsOn(world, 2, 3_000)).toBe(true)
  })
})

test("[CP3] a node that restarted and met its partner takes over immediately, although the witness has not heard of that", () => {
  const world = pair()
  world.cut(1, "@witness")
  world.cut(2, "@witness")
  world.kill(2)
  world.start(2)
  world.runUntil(() => world.core(2).view?.members.length === 2, 10_000)
  world.powerOff(1)
  world.heal()
  expect(runsOn(world, 2, 8_000)).toBe(true)
})

test("[CP4] the alert about a copy is resolved after the copy is gone", () => {
  const world = pair()
  world.copies.start(world.host(2), "identical")
  expect(world.runUntil(() => world.core(2).view?.copies?.length === 1, 40_000)).toBe(true)
  world.copies.end()
  expect(world.runUntil(() => world.core(2).view?.copies?.length === 0, 125_000)).toBe(true)
})

test("[CP6] a node whose partner is dead stays locked out by a copy until an operator reclaims its place", () => {
  const world = pair()
  world.cut(1, 2)
  world.run(5_000)
  world.copies.start(world.host(2), "identical")
  world.run(10_000)
  world.copies.end()
  world.powerOff(1)
  expect(runsOn(world, 2, 100_000)).toBe(false)
  expect(reclaim(world, 2)).toMatchObject({ kind: "done" })
  expect(runsOn(world, 2, 50_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[CP1] a node that has begun is not held again, so it takes over when its cable is gone", () => {
  const world = pair()
  world.event(nodeId(2), { kind: "hold-changed", hold: { kind: "no-ring-address", detail: "" } })
  world.powerOff(1)
  expect(runsOn(world, 2, 5_000)).toBe(true)
})

test("[CP1] [CP3] no copy acts amid random faults", () => {
  const { violations, stuck } = runChaos({ config: configOf("1x2"), seed: 2, table: copyFaults })
  expect({ violations, stuck }).toEqual({ violations: [], stuck: undefined })
})
