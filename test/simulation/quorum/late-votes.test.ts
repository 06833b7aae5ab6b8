/**
 * The holder's site has lost the witness, and the votes of the other site come late. Its coordinator meanwhile
 * hands its role to the other member, which might reach the witness (SPEC M2).
 */
import { expect, test } from "vitest"
import { configOf } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const ttl = 4_000

function withLateVotes(roundTrip: number, phase: number) {
  const world = new World(configOf("2x2", { timings: { mandate_ttl_ms: ttl } }), { seed: 1 })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 30_000)).toBe(true)
  world.run(5_000 + phase)
  const [owner = 0] = world.active("ledger")
  const { site } = world.core(owner).self
  for (const from of world.config.nodes) {
    if (from.site === site) world.cut(from.id, "@witness")
    for (const to of world.config.nodes.filter((each) => each.site !== from.site))
      world.network.slowed.set(`${from.id}>${to.id}/wan`, () => roundTrip / 2)
  }
  return { world, owner }
}

test.each([0, 125, 250, 375])(
  "[M2] with a round trip of less than half the TTL the service keeps running: phase %i ms",
  (phase) => {
    const { world, owner } = withLateVotes(ttl / 2 - 50, phase)
    const from = world.now
    expect(world.runUntil(() => world.active("ledger")[0] !== owner, 15_000)).toBe(false)
    expect(world.log.some(({ at, event }) => at > from && event === "coordinator")).toBe(true)
    expect(world.violations).toEqual([])
  },
)

test("[M2] [I1] with a round trip as long as the TTL the service stops, and runs again when the delay ends", () => {
  const { world, owner } = withLateVotes(ttl, 0)
  expect(world.runUntil(() => world.active("ledger")[0] !== owner, 2 * ttl)).toBe(true)
  world.run(10_000)
  world.network.slowed.clear()
  expect(world.runUntil(() => world.active("ledger").length === 1, 60_000)).toBe(true)
  expect(world.violations).toEqual([])
})
