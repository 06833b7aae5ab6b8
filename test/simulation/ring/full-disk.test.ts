/** A node whose disk is full cannot join a new ring, because it cannot store anything. The others must not give theirs up for it. */
import { expect, test } from "vitest"
import { siteId, ticketName } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { configOf } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

test.each([
  { full: 1, restarted: 2, seed: 1 },
  { full: 1, restarted: 2, seed: 2 },
  { full: 2, restarted: 1, seed: 1 },
  { full: 2, restarted: 1, seed: 2 },
  { full: 3, restarted: 1, seed: 3 },
])(
  "[R5] [R8] the ring of the others has peace from node $full, which cannot store, seed $seed",
  ({ full, restarted, seed }) => {
    const other = 6 - full - restarted
    const world = new World(configOf("1x3"), { seed })
    world.start()
    world.run(3_000)
    world.host(full).diskFull = true
    world.kill(restarted)
    world.run(300)
    // It comes back with a ring sequence ahead of what is stored: each further ring has to be.
    world.start(restarted)
    world.run(10_000)
    const installed = () =>
      world.log.filter(({ event, node }) => event === "view-installed" && node === other).length
    const before = installed()
    world.run(20_000)
    expect(installed() - before, "views in 20 s").toBeLessThanOrEqual(6)
    expect(world.active("ledger"), "the service goes on").toHaveLength(1)
    world.host(full).diskFull = false
    const isWhole = () => world.host(other).node?.view?.members.length === 3
    // It may be held off for up to a minute by then.
    expect(world.runUntil(isWhole, 130_000), "it is taken back").toBe(true)
    expect(world.violations).toEqual([])
  },
)

test("[M10] a site that cannot store its own vote leaves the ticket to the other one", () => {
  const world = new World(calmConfigOf("2x2"), { seed: 1 })
  const ownerIsIn = (...ids: readonly number[]) => world.active("ledger").some((id) => ids.includes(id))
  world.start()
  expect(world.runUntil(() => ownerIsIn(1, 2), 30_000)).toBe(true)
  world.run(10_000)
  world.host(3).diskFull = true
  world.command(1, { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") })
  expect(world.runUntil(() => world.active("ledger").length === 0, 10_000)).toBe(true)
  expect(
    world.runUntil(() => ownerIsIn(1, 2), 60_000),
    "back at the first site",
  ).toBe(true)
  expect(world.violations).toEqual([])
})
