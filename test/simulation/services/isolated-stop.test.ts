/** [R13] A node that no peer receives from cannot announce that it is leaving. */
import { expect, test } from "vitest"
import { calmConfigOf } from "../../support/calm.ts"
import { service } from "../../support/config-builder.ts"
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

test("[R13] a coordinator that is stopped while it assigns a service to itself leaves it to the others", () => {
  // Without a proof, an assignment that is left behind blocks the service until an operator confirms.
  const world = new World(calmConfigOf("1x3", { service: [service("ledger")] }), { seed: 5 })
  world.start()
  const { id } = world.host(1)
  const isAssigning = () => [...(world.host(1).node?.view?.assigning.values() ?? [])].includes(id)
  for (let past = 0; past < 30_000 && !isAssigning(); past += 0.1) world.run(0.1)
  expect(isAssigning()).toBe(true)
  world.event(id, { kind: "stop-requested" })
  expect(world.runUntil(() => world.host(1).node === undefined, 5_000)).toBe(true)
  expect(world.runUntil(() => world.active("ledger").length === 1, 10_000)).toBe(true)
  expect(world.violations).toEqual([])
})
