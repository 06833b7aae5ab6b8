/** [R13] A node that no peer receives from cannot announce that it is leaving. */
import { expect, test } from "vitest"
import { calmConfigOf } from "../../support/calm.ts"
import { World } from "../world/world.ts"

test.each(["1x3", "2x2"] as const)(
  "an isolated owner that is stopped ends within a second (%s)",
  (layout) => {
    const world = new World(calmConfigOf(layout), { seed: 5 })
    world.start()
    expect(world.runUntil(() => world.active("ledger").length === 1, 30_000)).toBe(true)
    const owner = world.active("ledger")[0] ?? 0
    for (const other of world.hosts.keys()) if (other !== owner) world.cut(owner, other)
    world.cut(owner, "@witness")
    world.run(15_000)
    world.event(world.host(owner).id, { kind: "stop-requested" })
    expect(world.runUntil(() => world.host(owner).node === undefined, 1_000)).toBe(true)
    expect(world.violations).toEqual([])
  },
)

test("[R13] two idle nodes that are stopped one right after the other exit within a second", () => {
  for (let delay = 0; delay < 20; delay += 1) {
    const world = new World(calmConfigOf("2x2"), { seed: 5 })
    world.start()
    world.run(3000)
    const [first, second] = [3, 4].map((id) => world.host(id))
    if (first === undefined || second === undefined) throw new Error("expected two nodes")
    world.event(first.id, { kind: "stop-requested" })
    world.run(delay)
    world.event(second.id, { kind: "stop-requested" })
    const areStopped = () => first.node === undefined && second.node === undefined
    expect({ delay, stopped: world.runUntil(areStopped, 1000) }).toEqual({ delay, stopped: true })
  }
})
