import { expect, test } from "vitest"
import { updateTicket } from "../../../node-agent/core/ticket/site-vote.ts"
import { ticketName } from "../../../protocol/units.ts"
import { configOf } from "../../support/layouts.ts"
import { World } from "../world/world.ts"
import { ignoredTicket } from "./ignored-tickets.ts"

test("the simulator finds a member that ignores its ring's ticket, although the service runs", () => {
  const world = new World(configOf("2x2"), { seed: 1 })
  world.start()
  world.run(20_000)
  expect(world.active("ledger")).toEqual([1])
  expect(ignoredTicket(world)).toBeUndefined()

  updateTicket(world.core(2), ticketName("main"), ({ epoch }) => ({ givenUp: epoch }))
  expect(ignoredTicket(world)).toMatch(/^node 2 ignores main, which node 1 holds/)
  expect(world.active("ledger")).toEqual([1])
})
