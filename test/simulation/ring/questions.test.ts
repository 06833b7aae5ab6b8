/** SPEC LN13: an operator's command asks the agent of another node. The simulated host echoes the question. */
import { describe, expect, test } from "vitest"
import { frameLimits } from "../../../protocol/frames/frame.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import type { LayoutName } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

function formed(layout: LayoutName = "1x3"): World {
  const world = new World(calmConfigOf(layout), { seed: 7 })
  world.start()
  world.run(6_000)
  return world
}

function ask(world: World, from: number, to: number, text = '{"kind":"echo"}') {
  const [began, answered] = [world.now, world.answers.length]
  world.command(from, { kind: "ask", node: nodeId(to), text })
  return {
    answer: () => {
      world.runUntil(() => world.answers.length > answered, 60_000)
      return { result: world.answers.at(-1)?.result, took: world.now - began }
    },
  }
}

describe("[LN13] a question", () => {
  test.each<[LayoutName, number]>([
    ["1x3", 2],
    ["2x2", 3],
  ])("in a cluster %s is answered by node %i, and the ring does not notice", (layout, to) => {
    const world = formed(layout)
    const before = world.log.length
    expect(ask(world, 1, to).answer().result).toEqual({ kind: "done", message: '{"kind":"echo"}' })
    expect(world.log.length).toBe(before)
  })

  test("is repeated while frames get lost, and its answer comes whole", () => {
    const world = new World(calmConfigOf("1x3"), { seed: 8, loss: 0.2 })
    world.start()
    world.run(6_000)
    const text = "x".repeat(frameLimits.textBytes)
    expect(ask(world, 1, 2, text).answer().result).toEqual({ kind: "done", message: text })
  })

  test("is answered when the numbers of questions begin again, after 49 days", () => {
    const world = formed()
    world.core(1).links.lastQuestion = 2 ** 32 - 2
    for (const text of ["last", "first", "second"])
      expect(ask(world, 1, 2, text).answer().result).toEqual({ kind: "done", message: text })
  })

  const day = 86_400_000
  const restart = (world: World, uptime?: number): void => {
    world.kill(1)
    if (uptime !== undefined) world.host(1).offset = uptime - world.now
    world.start(1)
    world.run(4_000)
  }

  test.each([1, 30, 55, 80])("is answered at once after a restart, at an uptime of %i days", (days) => {
    const world = formed()
    restart(world, days * day)
    for (const text of ["first", "second"]) {
      const { result, took } = ask(world, 1, 2, text).answer()
      expect(result).toEqual({ kind: "done", message: text })
      expect(took).toBeLessThan(1_000)
      // A peer of 0.4.0 depends on this.
      const id = world.core(2).links.answered[0]?.id ?? 0
      expect((world.core(1).steppedAt % 2 ** 32) - id).toBeLessThan(1_000)
      restart(world)
    }
  })

  test("is answered at once after a reboot, which sets the clock back", () => {
    const world = formed()
    restart(world, day)
    ask(world, 1, 2, "first").answer()
    restart(world, 5_000)
    const { result, took } = ask(world, 1, 2, "second").answer()
    expect(result).toEqual({ kind: "done", message: "second" })
    expect(took).toBeLessThan(1_000)
  })

  test.each([0, 6_000])(
    "gets its own answer if an earlier run used its id and the host took %i ms",
    (delay) => {
      const world = formed()
      const carryOut = world.services.carryOut.bind(world.services)
      world.services.carryOut = (host, effect) =>
        effect.kind === "answer-question"
          ? world.after(delay, () => carryOut(host, effect))
          : carryOut(host, effect)
      const askWithSameId = (text: string) => {
        world.core(1).links.lastQuestion = 2 ** 31
        return ask(world, 1, 2, text)
      }
      askWithSameId("first")
      world.run(100)
      restart(world)
      expect(askWithSameId("second").answer().result).toEqual({ kind: "done", message: "second" })
    },
  )

  test("to a node that dies is given up after 15 s", () => {
    const world = formed()
    const asked = ask(world, 1, 2)
    world.kill(2)
    const { result, took } = asked.answer()
    expect(result).toMatchObject({ kind: "refused", reason: "no-answer" })
    expect(took).toBeGreaterThanOrEqual(15_000)
  })

  test("waits for no other, but a second one to the same node is refused", () => {
    const world = formed()
    const first = ask(world, 1, 2)
    expect(ask(world, 1, 2).answer().result).toMatchObject({ kind: "refused", reason: "busy" })
    expect(ask(world, 1, 3).answer().result?.kind).toBe("done")
    expect(first.answer().result).toBeDefined()
  })
})
