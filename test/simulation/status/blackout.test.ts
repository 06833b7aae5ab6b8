/** Which restarts are a blackout, and which are not. */
import { describe, expect, test } from "vitest"
import { unknownRun } from "../../../node-agent/core/step/blackout-state.ts"
import { nodeId } from "../../../protocol/units.ts"
import { configOf } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

function started(layout: Parameters<typeof configOf>[0]): World {
  const world = new World(configOf(layout), { seed: 3, healthEvery: 1_000 })
  for (const host of world.hosts.values()) host.lastRun = unknownRun
  start(world)
  return world
}

function start(world: World, ...ids: readonly number[]): void {
  world.start(...ids)
  world.run(15_000)
}

function stop(world: World, ...ids: readonly number[]): void {
  for (const id of ids) world.event(nodeId(id), { kind: "stop-requested" })
  expect(world.runUntil(() => ids.every((id) => world.host(id).node === undefined), 60_000)).toBe(true)
  world.run(2_000)
}

const raised = ({ log }: World) => log.filter(({ event }) => event === "site-restarted")
const causeAt = (world: World, id: number) =>
  world.core(id).recent.find(({ kind }) => kind === "site-restarted")?.cause

describe.each([
  ["2x1", [1]],
  ["1x2", [1, 2]],
  ["1x3", [1, 2, 3]],
] as const)("[A26] %s", (layout, site) => {
  test("each blackout is raised once, with a cause of its own", () => {
    const world = started(layout)
    const causes = [1, 2].map((count) => {
      world.powerOff(...site)
      start(world, ...site)
      expect(raised(world)).toHaveLength(count)
      return causeAt(world, 1)
    })
    expect(new Set(causes).size).toBe(2)
  })

  test("a first start, a clean shutdown and a rolling restart raise nothing", () => {
    const world = started(layout)
    for (const ids of [site, ...site.map((id) => [id])]) {
      stop(world, ...ids)
      start(world, ...ids)
    }
    expect(raised(world)).toEqual([])
  })
})

test.each(["1x2", "1x3"] as const)("[A26] %s: a crash that the site outlives raises nothing", (layout) => {
  const world = started(layout)
  world.powerOff(2)
  start(world, 2)
  world.powerOff(1)
  world.run(10_000)
  for (const other of [2, 3]) world.cut(1, other)
  start(world, 1)
  world.heal()
  world.run(10_000)
  expect(raised(world)).toEqual([])
})

test("[A26] the node that ran last decides whether the stop was clean", () => {
  const world = started("1x2")
  world.powerOff(1)
  world.run(10_000)
  stop(world, 2)
  start(world)
  expect(raised(world)).toEqual([])
  stop(world, 1)
  world.powerOff(2)
  start(world)
  expect(raised(world)).toHaveLength(1)
})

test("[A26] the node that crashed is still heard if cleanly stopped nodes return before it", () => {
  const world = started("1x3")
  stop(world, 1, 2)
  world.powerOff(3)
  start(world, 1, 2)
  expect(raised(world)).toEqual([])
  start(world, 3)
  expect(raised(world)).toHaveLength(1)
})

test("[A26] a single crash while a node is still awaited raises nothing", () => {
  const world = started("1x3")
  stop(world, 1, 2, 3)
  start(world, 1, 2)
  world.powerOff(2)
  start(world, 2)
  expect(raised(world)).toEqual([])
})

test("[A26] a node that returns alone reports it, and a later one repeats it only if the first is lost", () => {
  const world = started("1x2")
  world.powerOff(1, 2)
  start(world, 2)
  const cause = causeAt(world, 2)
  start(world, 1)
  expect(raised(world)).toMatchObject([
    { node: 2, fields: { detail: expect.stringContaining("without n1") } },
  ])
  world.powerOff(2)
  world.run(15_000)
  expect(raised(world)).toHaveLength(2)
  expect(causeAt(world, 1)).toBe(cause)
  start(world, 2)
  world.run(45_000)
  world.powerOff(1)
  world.run(15_000)
  expect(raised(world)).toHaveLength(2)
})

test("[A26] a node that crashed earlier and returns alone does not claim to know how the other one stopped", () => {
  const world = started("1x2")
  world.powerOff(1)
  world.run(10_000)
  stop(world, 2)
  start(world, 1)
  expect(raised(world)).toMatchObject([
    { fields: { detail: expect.stringContaining("without n2, which may have kept running") } },
  ])
})
