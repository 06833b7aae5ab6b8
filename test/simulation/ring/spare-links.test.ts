/** SPEC SL: what happens to a ring when no network is left between its nodes, only a serial line or a disk. */
import { describe, expect, test } from "vitest"
import { spareLines } from "../../../node-agent/cli/config/check/spare-lines.ts"
import { createRandom, draw, type Random } from "../../../node-agent/core/step/random.ts"
import { siteId } from "../../../protocol/units.ts"
import { node, type Plain } from "../../support/config-builder.ts"
import { configOf } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const line = "serial:/dev/ttyS0"
const disk = "disk:/dev/sdx"

/** A ring of nodes that have one network and these spare links, with the service active. */
function formed(spares: readonly (readonly string[])[], timings: Plain = {}): World {
  const nodes = spares.map((links, index) =>
    node(index + 1, "north", { links: [`10.0.0.${index + 1}`, ...links] }),
  )
  const config = configOf(spares.length === 2 ? "1x2" : "1x3", { node: nodes, timings })
  const world = new World(config, { seed: 7 })
  world.start()
  world.run(6_000)
  expect(world.active("ledger")).toHaveLength(1)
  return world
}

const ringsOf = (world: World) => [...world.hosts.keys()].map((id) => world.core(id).view?.ring)

const isWhole = (world: World): boolean =>
  [...world.hosts.keys()].every((id) => {
    const { membership, view } = world.core(id)
    return membership.kind === "operational" && view?.members.length === world.hosts.size
  })

/** The service never pauses, and neither its epoch nor the ring changes. */
function undisturbed(world: World, duration: number): void {
  const [owner = 0] = world.active("ledger")
  const before = { rings: ringsOf(world), epoch: world.epochOf(owner, "ledger") }
  for (let past = 0; past < duration; past += 20) {
    world.run(20)
    expect(world.active("ledger"), `${world.now}`).toEqual([owner])
  }
  expect({ rings: ringsOf(world), epoch: world.epochOf(owner, "ledger") }).toEqual(before)
  expect(world.violations).toEqual([])
}

/** Cuts links, loses frames and ends nodes at random. `off` has the nodes that do not run. */
function disturb(world: World, random: Random, off: Set<number>): void {
  const below = (count: number): number => Math.floor(draw(random) * count)
  const node = 1 + below(world.hosts.size)
  const ways = ["/0", "/0", "/1", "/2", `1>${node}/0`, `${node}>1/0`, `${node}>2/1`]
  const chance = draw(random)
  if (chance < 0.5) world.cuts.add(ways[below(ways.length)] ?? "")
  else if (chance < 0.65) world.loss = below(2) * 0.2 * draw(random)
  else if (chance < 0.75) {
    off.add(node)
    world.powerOff(node)
  } else restore(world, off)
}

function restore(world: World, off: Set<number>): void {
  world.cuts.clear()
  for (const id of off) world.start(id)
  off.clear()
}

describe("all networks fail", () => {
  test.each([
    { over: "a line", links: [[line], [line]], timings: {} },
    { over: "a slow line", links: [[`${line},9600`], [`${line},9600`]], timings: { lease_ms: 3_250 } },
    { over: "a disk of three", links: [[disk], [disk], [disk]], timings: {} },
  ])(
    "[SL2] [SL4] $over: at any moment, the ring continues, and so it does when they are back",
    ({ links, timings }) => {
      const world = formed(links, timings)
      for (let round = 0; round < 9; round += 1) {
        world.cuts.add(["/0", "1>2/0", "2>1/0"][round % 3] ?? "")
        undisturbed(world, 1_500)
        world.heal()
        undisturbed(world, 2_600 + 37 * round)
      }
    },
  )

  test.each(["1>2/0", "2>1/0"])("[SL2] in one direction only, %s: the ring continues", (way) => {
    const world = formed([[line], [line]])
    world.cuts.add(way)
    undisturbed(world, 10_000)
  })

  test("[SL4] the line loses frames: the ring continues", () => {
    const world = formed([[line], [line]])
    world.cuts.add("/0")
    for (const way of ["1>2/1", "2>1/1"]) world.lossy.set(way, 0.05)
    undisturbed(world, 10_000)
  })

  test.each([
    { baud: 115_200, loss: 0, levels: ["up"] },
    { baud: 19_200, loss: 0, levels: ["up"] },
    { baud: 9_600, loss: 0, levels: ["up"] },
    { baud: 9_600, loss: 0.3, levels: expect.arrayContaining(["suspect"]) },
  ])("[SL5] beside a faster disk, a line of $baud baud is rated by its own loss of $loss", (course) => {
    const links = [disk, `${line},${course.baud}`]
    const world = formed([links, links], { lease_ms: 3_250 })
    world.cuts.add("/0")
    for (const way of ["1>2/2", "2>1/2"]) world.lossy.set(way, course.loss)
    const levels = new Set()
    for (let past = 0; past < 60_000; past += 100) {
      world.run(100)
      for (const id of [1, 2])
        for (const peer of world.core(id).links.peers.values()) levels.add(peer.links[2]?.level)
    }
    expect([...levels]).toEqual(course.levels)
  })

  test("[SL1] three nodes with one line: the two that it joins continue", () => {
    const world = formed([[line], [line], []])
    world.cuts.add("/0")
    world.run(5_000)
    expect([1, 2, 3].map((id) => world.core(id).view?.members)).toEqual([[1, 2], [1, 2], [3]])
    expect(world.active("ledger")).toHaveLength(1)
    world.heal()
    expect(world.runUntil(() => isWhole(world), 10_000)).toBe(true)
    expect(world.violations).toEqual([])
  })

  test.each([
    { link: line, timings: {} },
    { link: `${line},9600`, timings: { lease_ms: 3_250 } },
    { link: disk, timings: {} },
  ])(
    "[SL4] $link: a ring forms over it, and its owner is replaced as `config check` says",
    ({ link, timings }) => {
      const world = formed([[link], [link]], timings)
      world.cuts.add("/0")
      world.cuts.add("/1")
      world.run(6_000)
      world.cuts.delete("/1")
      expect(world.runUntil(() => isWhole(world), 20_000)).toBe(true)
      world.run(10_000)
      expect(isWhole(world)).toBe(true)
      const [owner = 0] = world.active("ledger")
      const [said = ""] = spareLines(world.config, siteId("north"))
      const bound =
        1_000 *
        Number(/^over the .* alone .*: services keep running, failover within ([\d.]+) s$/.exec(said)?.[1])
      const lost = world.now
      world.powerOff(owner)
      expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
      expect(world.now - lost).toBeLessThan(bound)
      expect(world.violations).toEqual([])
    },
  )
})

/** `SEEDS=100` runs more. Of the first ones, each has another network that stays away. */
const seeds = Number(process.env.SEEDS ?? 1)

test.each([
  { over: "a line", first: 1, links: [[line], [line]], timings: {} },
  {
    over: "a slow line",
    first: 2,
    links: [[`${line},9600`], [`${line},9600`]],
    timings: { lease_ms: 3_250 },
  },
  { over: "a line between two of three", first: 1, links: [[line], [line], []], timings: {} },
  {
    over: "a line and a disk",
    first: 3,
    links: [
      [line, disk],
      [line, disk],
    ],
    timings: {},
  },
])(
  "[SL2] [I1] [P1] random faults with $over: one owner at most, and one again afterwards",
  ({ first, links, timings }) => {
    for (let seed = first; seed < first + seeds; seed += 1) {
      const random = createRandom(seed)
      const off = new Set<number>()
      const world = formed(links, timings)
      for (let count = 0; count < 25; count += 1) {
        disturb(world, random, off)
        world.run(3_000 * draw(random))
      }
      restore(world, off)
      world.loss = 0
      // The networks stay away, or one direction of them.
      if (links.length === 2) world.cuts.add(["/0", "1>2/0", "2>1/0"][seed % 3] ?? "")
      expect(
        world.runUntil(() => isWhole(world) && world.active("ledger").length === 1, 60_000),
        `${seed}`,
      ).toBe(true)
      expect(world.violations).toEqual([])
    }
  },
)
