/** SPEC LN12: an operator measures the links to a node through the frames that the ring uses. */
import { describe, expect, test } from "vitest"
import type { Echo, PingResult } from "../../../node-agent/core/step/effects.ts"
import { nodeId } from "../../../protocol/units.ts"
import { node } from "../../support/config-builder.ts"
import { configOf, type LayoutName } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

function formed(layout: LayoutName = "1x3"): World {
  const nodes = [1, 2, 3].map((id) => node(id, "north", { links: [`10.0.0.${id}`, `10.1.0.${id}`] }))
  const world = new World(configOf(layout, layout === "1x3" ? { node: nodes } : {}), {
    seed: 7,
    netJitter: 0,
  })
  world.start()
  world.run(6_000)
  return world
}

/** The operator's result, and after how many ms. */
function ping(world: World, from: number, to: number, size = 1_200) {
  const [began, answered] = [world.now, world.answers.length]
  world.command(from, { kind: "ping", node: nodeId(to), size })
  world.runUntil(() => world.answers.length > answered, 5_000)
  const result = world.answers.at(-1)?.result
  const figures: PingResult | undefined = result?.kind === "done" ? result.ping : undefined
  return { took: world.now - began, result, links: figures?.links ?? [] }
}

const arrivedBefore = (echo: Echo | null | undefined, count: number): string =>
  (echo?.before ?? 0).toString(2).padStart(count, "0")

describe("[LN12] a ping", () => {
  test("is answered over each link, and the ring does not notice", () => {
    const world = formed()
    const before = world.log.length
    const { links, took } = ping(world, 1, 2)
    expect(links).toHaveLength(2)
    for (const link of links) expect((link?.received ?? 0) - (link?.sent ?? 0)).toBeCloseTo(took, 0)
    expect(took).toBeLessThan(5)
    expect(world.log.length).toBe(before)
  })

  test("tells whether the frame or its answer was lost", () => {
    const world = formed()
    ping(world, 1, 2)
    world.cuts.add("1>2/0")
    world.cuts.add("2>1/1")
    const { links, took } = ping(world, 1, 2)
    expect(links).toEqual([null, null])
    expect(took).toBeGreaterThanOrEqual(1_000)
    world.heal()
    const after = ping(world, 1, 2).links
    expect(after.map((echo) => arrivedBefore(echo, 2))).toEqual(["10", "11"])
  })

  test("crosses between sites over their one path", () => {
    const { links } = ping(formed("2x2"), 1, 3)
    expect(links).toHaveLength(1)
    expect(links[0]).not.toBeNull()
  })

  test.each([
    { to: 1, size: 200, reason: "unknown-node" },
    { to: 9, size: 200, reason: "unknown-node" },
    { to: 2, size: 65, reason: "size" },
    { to: 2, size: 1_201, reason: "size" },
  ])("of $size bytes to node $to is refused: $reason", ({ to, size, reason }) => {
    expect(ping(formed(), 1, to, size).result).toMatchObject({ kind: "refused", reason })
  })

  test("to a node that never started is refused immediately", () => {
    const world = new World(configOf("1x3"), { seed: 1 })
    world.start(1, 2)
    world.run(6_000)
    expect(ping(world, 1, 3).result).toMatchObject({ kind: "refused", reason: "not-heard" })
  })
})
