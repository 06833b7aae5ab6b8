/** SPEC KR: the ring key is replaced while the cluster runs, and neither a membership nor a lease notices. */
import { describe, expect, test } from "vitest"
import { configOf, layoutsOr } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import { patch } from "../../support/removed-rules.ts"
import { runChaos } from "../faults/chaos.ts"
import { type FaultTable, harshFaults } from "../faults/tables.ts"
import { World } from "../world/world.ts"
import type * as schedulesModule from "./rotations.ts"
import { formed, keysOf, nodesOf, rotate, type ScheduleName, schedules, settledOn } from "./rotations.ts"

describe("[KR1] the ring key is replaced", () => {
  test.each(["1x2", "1x3", "2x2"] as const)("in a cluster of %s, and nothing else happens", (layout) => {
    const world = formed(layout)
    const before = world.log.length
    rotate(world)
    expect(world.runUntil(() => settledOn(world, 2), 5_000)).toBe(true)
    world.run(5_000)
    expect(new Set(world.log.slice(before).map(({ event }) => event))).toEqual(new Set(["ring-keys-changed"]))
    expect(world.violations).toEqual([])
  })

  test("although a node dies and returns between any two steps", () => {
    for (let delay = 0; delay < 2_400; delay += 200) {
      const world = formed("1x3")
      rotate(world)
      world.run(delay)
      world.kill(3)
      world.run(3_000)
      world.start(3)
      expect(
        world.runUntil(() => settledOn(world, 2), 10_000),
        `${delay}: ${keysOf(world)}`,
      ).toBe(true)
      expect(world.violations).toEqual([])
    }
  })

  test("although the disk of a node is full for a while", () => {
    const world = formed("1x3")
    world.host(2).diskFull = true
    rotate(world)
    world.run(10_000)
    expect(keysOf(world)[1]).toMatch(/^settled 1/)
    const problems = world.log.filter(({ event }) => event === "file-unusable")
    expect(problems.map(({ fields }) => fields.detail)).toEqual(["no space left on device"])
    world.host(2).diskFull = false
    expect(world.runUntil(() => settledOn(world, 2), 10_000)).toBe(true)
  })
})

describe("an operator", () => {
  const resultOf = (world: World) => world.answers.at(-1)?.result

  test("a repeated request continues the change that is under way", () => {
    const world = formed("1x3")
    world.kill(3)
    rotate(world)
    world.run(5_000)
    rotate(world, 2)
    expect(resultOf(world)).toMatchObject({ kind: "done", message: expect.stringContaining("in progress") })
    world.start(3)
    expect(world.runUntil(() => settledOn(world, 2), 10_000)).toBe(true)
  })

  test("[KR9] reports which node's agent is too old", () => {
    const world = new World(configOf("1x3"), { seed: 7 })
    world.host(3).versions = { min: 2, max: 2 }
    world.start()
    world.run(5_000)
    rotate(world)
    expect(resultOf(world)).toMatchObject({ reason: "older-agent", message: expect.stringContaining("n3") })
  })

  test("[KR6] leaves out a node that is away, and no other one", () => {
    const world = formed("1x3")
    const [, second, third] = nodesOf(world)
    if (second === undefined || third === undefined) throw new Error("there are three nodes")
    const leaveOut = (node: typeof third) => {
      world.command(1, { kind: "key-leave-out", node })
      return resultOf(world)
    }
    expect(leaveOut(third)).toMatchObject({ reason: "nothing-to-do" })
    world.kill(3)
    rotate(world)
    world.run(5_000)
    expect(leaveOut(third)).toMatchObject({ reason: "still-here" })
    world.run(8_000)
    expect(leaveOut(second)).toMatchObject({ reason: "still-here" })
    expect(leaveOut(third)).toMatchObject({ kind: "done" })
    world.run(5_000)
    expect(keysOf(world).map((each) => each.replace(/\..*/, ""))).toEqual([
      "settled 2",
      "settled 2",
      "settled 1",
    ])
  })
})

const rotation = "node-agent/core/link/rotation.ts"

const mutations = [
  {
    rule: "[KR2] a node seals with the new key once all nodes have it",
    schedule: "absent",
    patches: [
      patch(rotation, "return awaitedNodes(node, now).length === 0", 'return keys.kind === "accepting"'),
    ],
  },
  {
    rule: "[KR3] a node accepts the old key until all nodes seal with the new one",
    schedule: "dies-with-both",
    patches: [patch(rotation, 'keys?.kind === "accepting" ? has : sends', "has")],
  },
  {
    rule: "[KR4] a node without the new key is answered with the old one",
    schedule: "left-out-with-its-key",
    patches: [patch(rotation, 'keys?.kind === "sending" && lacking.length > 0', "lacking.length < 0")],
  },
  {
    rule: "[KR8] of two new keys, all nodes take the same",
    schedule: "two-operators",
    patches: [patch(rotation, "(sends.length > 0 || key > keys.key)", "sends.length > 0")],
  },
  {
    rule: "[KR8] a node that names another new key is missing the valid one",
    schedule: "left-out-with-its-key",
    patches: [patch(rotation, "rotation.has.filter((id) => id !== from)", "rotation.has")],
  },
  {
    rule: "[KR4] a hello is sealed with the key that the other node used last",
    schedule: "left-out-with-its-key, then a restart",
    patches: [patch("node-agent/core/link/session.ts", 'kind === "hello" || ', "")],
  },
] satisfies readonly { readonly schedule: ScheduleName; readonly [more: string]: unknown }[]

test.each(mutations)("without `$rule` something breaks", async ({ schedule, patches }) => {
  expect(schedules[schedule]()).toBeUndefined()
  const engine = (await importPatched(
    "test/simulation/configuration/rotations.ts",
    patches,
  )) as typeof schedulesModule
  expect(engine.schedules[schedule]()).toBeDefined()
})

test("[KR4] [KR6] a node that was left out returns, and gets the new key before the old one is dropped", () => {
  expect(schedules["returns-left-out"]()).toBeUndefined()
})

test("[KR8] two operators who left each other's nodes out: nodes with different keys do not answer each other forever", () => {
  const world = formed("1x3")
  const sentIn = (duration: number): number => {
    const before = world.sent
    world.run(duration)
    return world.sent - before
  }
  const usual = sentIn(5_000)
  for (const other of [1, 2]) world.cut(3, other)
  rotate(world, 3)
  rotate(world, 1)
  world.run(12_000)
  const [first, second, third] = nodesOf(world)
  if (first === undefined || second === undefined || third === undefined)
    throw new Error("there are three nodes")
  world.command(1, { kind: "key-leave-out", node: third })
  for (const node of [first, second]) world.command(3, { kind: "key-leave-out", node })
  world.runUntil(() => keysOf(world).every((each) => each.startsWith("sending")), 5_000)
  expect(new Set(keysOf(world)).size).toBe(2)
  world.heal()
  expect(sentIn(5_000)).toBeLessThan(3 * usual)
})

/** Faults, and among them rotations. The operator of a node that does not return leaves it out. */
const seeds = Number(process.env.SEEDS ?? 1)
const rotations: FaultTable = [...harshFaults, [25, "rotate-key"], [6, "leave-out-of-rotation"]]

test.each(layoutsOr("1x3", "2x2"))(
  "[KR2] [KR3] amid all faults in %s, every node can open what another one seals, and rotations finish",
  (layout) => {
    for (let seed = 1; seed <= seeds; seed++) {
      const worlds: World[] = []
      const onWorld = (world: World) => worlds.push(world)
      const result = runChaos({ config: configOf(layout), seed, table: rotations, onWorld })
      expect(result, `seed ${seed}`).toMatchObject({ violations: [], stuck: undefined })
      for (const world of worlds) {
        for (const [id, host] of world.hosts) if (host.node === undefined) world.start(id)
        expect(
          world.runUntil(() => new Set(keysOf(world)).size === 1, 60_000),
          `${keysOf(world)}`,
        ).toBe(true)
      }
    }
  },
)
