/** An operator confirms the fencing of an owner that has only stalled (SPEC S22.8). */

import { describe, expect, test } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf } from "../../support/layouts.ts"
import { ledger } from "../replicas/setup.ts"
import { World } from "../world/world.ts"

describe.each([
  { how: "stalled", sleep: "freeze", wake: "thaw", alert: "service-lapsed" },
  { how: "suspended", sleep: "suspend", wake: "resume", alert: "suspended" },
] as const)("[S22] a $how owner", ({ sleep, wake, alert }) => {
  function lostOwner(): World {
    const world = new World(configOf("1x3", { service: [service("ledger", { proof: "operator" })] }))
    world.start()
    world.run(5_000)
    expect(world.active("ledger")).toEqual([1])
    world[sleep](1)
    for (const other of [2, 3]) world.cut(1, other)
    world.run(5_000)
    return world
  }

  function confirm(world: World): void {
    world.command(2, { kind: "fence-confirm", node: nodeId(1) })
    expect(world.runUntil(() => world.active("ledger").includes(nodeId(2)), 2_000)).toBe(true)
  }

  function wakeAndStop(world: World): void {
    world[wake](1)
    expect(world.runUntil(() => !world.host(1).running.has(ledger), 2_000)).toBe(true)
  }

  /** Returns the events of the woken node. */
  function rejoin(world: World, afterMs: number): readonly string[] {
    world.run(afterMs)
    world.heal()
    world.run(5_000)
    expect(world.core(1).view?.members).toHaveLength(3)
    expect(world.active("ledger")).toEqual([2])
    return world.core(1).recent.map(({ kind }) => kind)
  }

  test("reports the split brain, although its copy has stopped before it rejoins", () => {
    const world = lostOwner()
    confirm(world)
    wakeAndStop(world)
    expect(rejoin(world, 3_000)).toContain("dual-active")
  })

  test("that rejoins much later reports only that it lost its lease", () => {
    const world = lostOwner()
    confirm(world)
    wakeAndStop(world)
    const events = rejoin(world, 15_000)
    expect(events).toContain(alert)
    expect(events).not.toContain("dual-active")
  })

  test("cannot tell a split brain from a failover just after its own stop", () => {
    const world = lostOwner()
    wakeAndStop(world)
    confirm(world)
    expect(rejoin(world, 1_000)).toContain("dual-active")
    expect(world.violations).toEqual([])
  })
})
