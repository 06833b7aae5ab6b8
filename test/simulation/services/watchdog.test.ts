/**
 * Services whose only fencing is the watchdog: nothing in them stops on its own, so whatever still runs on a node that lost its
 * rights must be stopped, or the node reset, before another node starts it.
 */
import { describe, expect, test } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, type LayoutName, layoutsOr } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import type * as chaos from "../faults/chaos.ts"
import { runChaos } from "../faults/chaos.ts"
import { World } from "../world/world.ts"

const timeout = 2_000

function watched(layout: LayoutName, onDemand = false) {
  const config = configOf(layout)
  const nodes = config.nodes.map((node) => ({
    id: node.id,
    name: node.name,
    site: node.site,
    links: node.links.map(({ host }) => host),
    public_key: node.publicKey,
    ...(node.wan === undefined ? {} : { wan: node.wan.host }),
    watchdog: { timeout_s: timeout / 1000, on_demand: onDemand },
  }))
  return configOf(layout, { node: nodes, service: [service("ledger", { proof: "watchdog" })] })
}

const seeds = Array.from({ length: Number(process.env.SEEDS ?? 1) }, (_, index) => index + 1)

describe.each(layoutsOr("1x2", "1x3", "2x2"))("[WD5] random faults, %s", (layout) => {
  const cases = seeds.flatMap((seed) => [false, true].map((onDemand) => ({ seed, onDemand })))
  test.each(cases)("seed $seed, on demand: $onDemand", ({ seed, onDemand }) => {
    const { violations, stuck } = runChaos({ config: watched(layout, onDemand), seed, faults: 20 })
    expect({ violations, stuck }).toEqual({ violations: [], stuck: undefined })
  })
})

describe("the watchdog of a node", () => {
  const running = (): World => {
    const world = new World(watched("1x3"))
    world.start()
    expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
    world.run(5_000)
    expect(world.active("ledger")).toEqual([1])
    expect(world.watchdogs.resets).toEqual([])
    return world
  }

  test("[WD2] [WD5] resets one whose agent hangs, before the service starts elsewhere", () => {
    const world = running()
    const from = world.now
    world.freeze(1)
    expect(world.runUntil(() => world.host(2).running.size + world.host(3).running.size > 0, 30_000)).toBe(
      true,
    )
    expect(world.watchdogs.resets.map(({ node }) => node)).toEqual([1])
    expect(world.now - from).toBeGreaterThan(4 * timeout)
    expect(world.violations).toEqual([])
  })

  test("[WD2] resets one that lost its rights and cannot stop the service", () => {
    const world = running()
    world.services.stopFailing.add("1:ledger")
    world.cut(1, 2)
    world.cut(1, 3)
    world.run(3 * timeout)
    expect(world.watchdogs.resets.map(({ node }) => node)).toEqual([1])
  })

  test("[WD2] leaves one alone that lost its rights and stopped the service", () => {
    const world = running()
    world.cut(1, 2)
    world.cut(1, 3)
    world.run(30_000)
    expect(world.watchdogs.resets).toEqual([])
    expect(world.active("ledger")).toEqual([2])
  })

  test("[A6] is reported once when it fails, and again when it works", () => {
    const reported = (world: World): readonly string[] =>
      world.core(1).recent.flatMap(({ kind }) => (kind.startsWith("watchdog-") ? [kind] : []))
    const world = new World(watched("1x3"))
    world.watchdogs.failing.add(1)
    world.start()
    world.run(60_000)
    expect(reported(world)).toEqual(["watchdog-failed"])
    world.watchdogs.failing.delete(1)
    world.run(15_000)
    expect(reported(world)).toEqual(["watchdog-failed", "watchdog-armed"])
    for (let feed = 0; feed < 3; feed += 1) {
      world.event(nodeId(1), { kind: "watchdog-failed", reason: "input/output error" })
      world.run(timeout / 2)
    }
    expect(reported(world).slice(2)).toEqual(["watchdog-not-fed"])
    world.run(timeout)
    expect(reported(world).slice(2)).toEqual(["watchdog-not-fed", "watchdog-armed"])
  })

  test("[WD3] is stopped when the node shuts down cleanly", () => {
    const world = running()
    world.event(world.host(1).id, { kind: "stop-requested" })
    world.run(10 * timeout)
    expect(world.host(1).node).toBeUndefined()
    expect(world.watchdogs.resets).toEqual([])
  })

  test("[WD1] that cannot be armed keeps the service off it", () => {
    const world = new World(watched("1x3"))
    world.watchdogs.failing.add(1)
    world.start()
    world.run(20_000)
    expect(world.active("ledger")).toEqual([2])
    world.watchdogs.failing.add(2).add(3)
    world.powerOff(2)
    world.run(1_000)
    expect(world.log.some(({ event }) => event === "watchdog-failed")).toBe(true)
  })
})

describe("[WD6] a watchdog on demand", () => {
  const running = (): World => {
    const world = new World(watched("1x3", true))
    world.start()
    expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
    world.run(5_000)
    return world
  }
  const armed = (world: World): readonly number[] =>
    [1, 2, 3].filter((id) => world.watchdogs.isRunning(world.host(id)))

  test("resets the owner whose agent hangs, but not an idle node", () => {
    const world = running()
    expect([world.active("ledger"), armed(world)]).toEqual([[1], [1]])
    world.freeze(3)
    world.freeze(1)
    world.run(10 * timeout)
    expect(world.watchdogs.resets.map(({ node }) => node)).toEqual([1])
  })

  test("runs before the service starts, and is paused after it has stopped", () => {
    const world = running()
    world.cut(1, 2)
    world.cut(1, 3)
    expect(world.runUntil(() => world.host(2).running.size > 0, 30_000)).toBe(true)
    expect([armed(world), world.watchdogs.resets]).toEqual([[2], []])
  })

  test("that cannot be resumed keeps the service off its node until it works again", () => {
    const world = running()
    world.watchdogs.failing.add(2)
    world.powerOff(1)
    world.run(30_000)
    expect(world.log.filter(({ node, event }) => node === 2 && event === "service-starting")).toEqual([])
    expect(world.active("ledger")).toEqual([3])
    world.watchdogs.failing.delete(2)
    world.run(20_000)
    expect(armed(world)).toEqual([3])
    world.start(1)
    world.run(20_000)
    world.watchdogs.failing.add(1)
    world.powerOff(3)
    world.run(30_000)
    expect([world.active("ledger"), armed(world), world.violations]).toEqual([[2], [2], []])
  })
})

test.each([
  {
    rule: "a reset is waited for",
    layout: "1x3",
    // The first seed that shows it. If the source changes, the next ones are tried as well.
    from: 6,
    file: "protocol/watchdog.ts",
    find: "const timeoutsToReset = 4",
    replace: "const timeoutsToReset = 0",
  },
] as const)("[WD5] without it the oracle objects: $rule", async ({ layout, from, file, find, replace }) => {
  const patches = [{ file, find, replace }]
  const patched = (await importPatched("test/simulation/faults/chaos.ts", patches)) as typeof chaos
  const config = watched(layout)
  const broken = Array.from({ length: 40 }, (_, index) => from + index).find(
    (seed) => patched.runChaos({ config, seed, until: "violation" }).violations.length > 0,
  )
  expect(broken).toBeDefined()
})
