/** SPEC M1: soon after the last fault, every member of the site that holds a ticket knows that it does. */
import { expect, test } from "vitest"
import { createRandom, draw, type Random } from "../../../node-agent/core/step/random.ts"
import type { TicketState } from "../../../node-agent/core/ticket/state.ts"
import { holdsTicket } from "../../../node-agent/core/ticket/votes.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { nodeId, serviceName, ticketName } from "../../../protocol/units.ts"
import { configOf } from "../../support/layouts.ts"
import { isLongRun } from "../../support/long-run.ts"
import { World } from "../world/world.ts"

const config = configOf("2x2", {
  timings: {
    ...{ voice_ttl_ms: 5_000, mandate_ttl_ms: 5_000, renewal_ms: 1_000, summary_interval_ms: 500 },
    ...{ wan_heartbeat_ms: 500, wan_silent_ms: 2_500, claim_stagger_ms: 1_000 },
    ...{ heartbeat_ms: 200, lease_ms: 600 },
  },
})

function ticketAt(world: World, id: number): TicketState {
  const state = world.core(id).tickets.get(ticketName("main"))
  if (state === undefined) throw new Error("no ticket")
  return state
}

function holders(world: World): readonly number[] {
  const holds = (id: number) =>
    holdsTicket(world.core(id), ticketAt(world, id), localTime(world.host(id), world.now))
  return [1, 2, 3, 4].filter(holds)
}

/** North is lost, and node 3 of south has just claimed the ticket. */
function claiming(seed: number): World {
  const world = new World(config, { seed })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 30_000)).toBe(true)
  world.run(1_000)
  world.powerOff(1, 2)
  expect(world.runUntil(() => ticketAt(world, 3).epoch > 0, 30_000)).toBe(true)
  return world
}

/**
 * Node 3 stalls in its claim. Node 4 claims a higher epoch, but has lost the witness. Node 3 gets the role
 * of coordinator back and completes its own claim. Then north returns.
 */
function afterFailedClaim(): World {
  const world = claiming(1)
  expect(world.runUntil(() => ticketAt(world, 3).votes.size > 0, 5_000)).toBe(true)
  world.freeze(3)
  expect(world.runUntil(() => ticketAt(world, 4).epoch > ticketAt(world, 3).epoch, 4_000)).toBe(true)
  world.cut(4, "@witness")
  world.thaw(3)
  expect(world.runUntil(() => world.active("ledger").includes(nodeId(3)), 30_000)).toBe(true)
  world.heal()
  world.start(1, 2)
  world.run(10_000)
  return world
}

test("[M1] a member whose own claim got no vote holds the ticket at the site's lower epoch", () => {
  const world = afterFailedClaim()
  expect(holders(world)).toEqual([3, 4])
  expect(world.violations).toEqual([])
})

test("[M1] a service can move to a member whose own claim got no vote", () => {
  const world = afterFailedClaim()
  world.command(3, { kind: "service-move", service: serviceName("ledger"), to: nodeId(4) })
  expect(world.runUntil(() => world.active("ledger").includes(nodeId(4)), 20_000)).toBe(true)
  expect(world.violations).toEqual([])
})

/** A stall, which ends early if another node claims a new epoch. Then loss, and trouble with the witness. */
function disturb(world: World, random: Random, ids: readonly number[]): void {
  const below = (limit: number): number => Math.floor(draw(random) * limit)
  const highest = (): number => Math.max(...ids.map((id) => ticketAt(world, id).epoch))
  const [before, stalled] = [highest(), ids[below(ids.length)] ?? 3]
  world.run(below(2) === 0 ? below(60) : below(1_500))
  world.freeze(stalled)
  world.runUntil(() => highest() > before, below(6_000))
  const fault = below(3)
  world.witnessUp = fault !== 0
  if (fault === 1) world.cut(ids.find((id) => id !== stalled) ?? 4, "@witness")
  world.loss = below(3) === 0 ? 0.3 : 0
  world.thaw(stalled)
  world.run(below(5_000))
  world.heal()
  world.witnessUp = true
  world.loss = 0
}

const seeds = Array.from({ length: isLongRun ? 200 : 3 }, (_, index) => index + 1)

test.each(seeds)("[M1] all members hold the ticket after a site failover with stalls, seed %i", (seed) => {
  const [world, random] = [claiming(seed), createRandom(seed)]
  disturb(world, random, [3, 4])
  world.start(1, 2)
  disturb(world, random, [3, 4])
  disturb(world, random, [1, 2, 3, 4])
  // A node that has dropped out repeatedly is kept out of the ring for a while.
  const isWhole = () => [1, 2, 3, 4].every((id) => world.core(id).view?.members.length === 2)
  world.run(3_000)
  expect(world.runUntil(isWhole, 180_000)).toBe(true)
  world.run(3_000)
  world.runUntil(() => holders(world).length === 2, 20_000)
  expect(["1,2", "3,4"]).toContain(holders(world).join())
  expect(world.violations).toEqual([])
})
