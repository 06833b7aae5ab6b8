/** SPEC M10, M12: which of three sites claim, and whose votes they get. */
import { expect, test } from "vitest"
import { ticketName } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { service } from "../../support/config-builder.ts"
import { World } from "../world/world.ts"

test("[M10] [M12] what cannot be won is not claimed: the holder has the vote again when it is heard again", () => {
  const world = new World(calmConfigOf("3x1"), { seed: 1 })
  const ticket = (id: number) => world.core(id).tickets.get(ticketName("main"))
  world.start()
  expect(world.runUntil(() => world.active("ledger").some((id) => id === 1), 30_000)).toBe(true)
  world.run(5000)
  const { epoch: held = 0 } = ticket(1) ?? {}
  world.cut(1, 3)
  world.run(40_000)
  world.heal()
  world.run(20_000)
  expect(ticket(1)).toMatchObject({ epoch: held })
  expect(ticket(3)).toMatchObject({ pledge: { site: "north", epoch: held } })
  expect(ticket(1)?.votes.get("west")?.until).toBeGreaterThan(world.now)
  world.powerOff(2)
  world.run(30_000)
  expect(ticket(1)).toMatchObject({ epoch: held })
  expect(world.violations).toEqual([])
})

test("[M10] a site claims no ticket that is for others, and so takes no votes from them", () => {
  const pumps = ticketName("pumps")
  const config = calmConfigOf("3x1", {
    ticket: [
      { name: "main", sites: ["north", "south", "west"] },
      { name: "pumps", sites: ["west", "south"] },
    ],
    service: [service("ledger"), service("pumps", { ticket: "pumps", nodes: ["n3", "n2"] })],
  })
  const world = new World(config, { seed: 1 })
  const isClaimedByNorth = () => (world.core(1).tickets.get(pumps)?.heardEpoch ?? 0) > 0
  // North is alone at first.
  world.start(1)
  world.run(10_000)
  expect(isClaimedByNorth()).toBe(false)
  world.start(2, 3)
  expect(world.runUntil(() => world.active("pumps").length === 1, 10_000)).toBe(true)
  expect(world.violations).toEqual([])
})
