/** A one-time move leaves no preference behind. */
import { expect, test } from "vitest"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { World } from "../world/world.ts"

test.each([true, false])(
  "[O6] after a move with once: %s, the rebooted node gets the service back only without it",
  (once) => {
    const world = new World(calmConfigOf("1x3"), { seed: 5 })
    world.start()
    expect(world.runUntil(() => world.active("ledger").length === 1, 30_000)).toBe(true)
    const from = world.active("ledger")[0] ?? 0
    const to = [1, 2, 3].find((id) => id !== from) ?? 0
    world.command(from, { kind: "service-move", service: serviceName("ledger"), to: nodeId(to), once })
    expect(world.runUntil(() => world.active("ledger")[0] === to, 5_000)).toBe(true)
    world.run(1_000)
    world.kill(to)
    expect(world.runUntil(() => world.active("ledger").some((id) => id !== to), 10_000)).toBe(true)
    const now = world.active("ledger").find((id) => id !== to)
    world.start(to)
    world.run(20_000)
    expect(world.active("ledger")).toEqual([once ? now : to])
    expect(world.violations).toEqual([])
  },
)
