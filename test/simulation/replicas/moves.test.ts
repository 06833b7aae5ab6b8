/** A ticket's move that waits for a replica at the target site (SPEC RS21.1). */
import { expect, test } from "vitest"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { replicated } from "./chaos.ts"
import { isActive, moveTicket } from "./setup.ts"
import { separate, twoSites } from "./site-schedules.ts"

test("[RS21.1] a move whose replica does not catch up says so, and is cancelled", () => {
  const world = twoSites(replicated(calmConfigOf("2x2")))
  const reason = () => statusOf(world.core(1), localTime(world.host(1), world.now)).services[0]?.reason
  separate(world)
  world.run(500)
  moveTicket(world, 1, "south")
  world.run(45_000)
  expect(reason()).toBe("moves to site south once a replica there is in sync")
  world.run(10_000)
  expect(world.log.filter(({ event }) => event === "ticket-move-cancelled")).not.toEqual([])
  expect(reason()).toBeUndefined()
  world.replicas.cuts.clear()
  world.run(10_000)
  expect(isActive(world, 1)).toBe(true)
  expect(world.violations).toEqual([])
})
