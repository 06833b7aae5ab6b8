/** SPEC M12, W16: what the witness learns about a cluster that does not need it, and what happens to the ticket when it does. */
import { expect, test } from "vitest"
import { holdsTicket } from "../../../node-agent/core/ticket/votes.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { nodeId, ticketName } from "../../../protocol/units.ts"
import { ticketLease } from "../../../protocol/witness/lease.ts"
import { entryOf } from "../../../worker/portable/arbiter/state.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { World } from "../world/world.ts"

const main = ticketName("main")
const isAt = (world: World, ...ids: readonly number[]) =>
  ids.some((id) => world.active("ledger").some((each) => each === id))

/** Formed, and so long ago that the witness's vote rests. */
function rested(timings: Readonly<Record<string, number>> = {}, seed = 1): World {
  const world = new World(calmConfigOf("2x2", { timings }), { seed })
  world.start()
  expect(world.runUntil(() => isAt(world, 1, 2), 30_000)).toBe(true)
  restsAgain(world)
  world.run(5_000 + 137 * seed)
  return world
}

const entry = (world: World) => entryOf(world.arbiter, ticketLease(main))

/** No site needs the witness's vote any more. */
function restsAgain(world: World): void {
  expect(
    world.runUntil(() => entry(world).ttl === 1, 60_000),
    "the witness's vote rests",
  ).toBe(true)
}

/** Posts that reach the witness, and leases that it grants or renews, in a time. */
function heard(world: World, duration: number): { readonly posts: number; readonly granted: number } {
  const { witness } = world
  const [receive, before] = [witness.receive.bind(witness), witness.granted]
  let posts = 0
  witness.receive = (...args) => {
    posts += 1
    receive(...args)
  }
  world.run(duration)
  witness.receive = receive
  return { posts, granted: witness.granted - before }
}

/** How long no site has the ticket, at most, while the world runs. */
function longestPause(world: World, duration: number): number {
  const end = world.now + duration
  let [longest, since] = [0, world.now]
  while (world.now < end) {
    world.run(5)
    const isHeld = [...world.hosts.values()].some(({ node }) => {
      const state = node?.tickets.get(main)
      return (
        node !== undefined &&
        state !== undefined &&
        holdsTicket(node, state, localTime(world.host(node.self.id), world.now))
      )
    })
    if (isHeld) since = world.now
    longest = Math.max(longest, world.now - since)
  }
  return longest
}

test("[M12] [W16] two minutes in which nothing happens: a heartbeat every half minute, and no lease", () => {
  const world = rested()
  const { posts, granted } = heard(world, 120_000)
  expect(granted).toBe(0)
  // Four of the first site, and at most one of the other, which it hears.
  expect(posts).toBeLessThanOrEqual(6)
  expect(posts).toBeGreaterThanOrEqual(4)
  expect(entry(world)).toMatchObject({ ttl: 1, grant: { holder: { site: "north" } } })
  expect(world.violations).toEqual([])
})

test.each([1, 2])("[M12] the holding site loses its power: the other acts in under 5 s (%i)", (seed) => {
  const world = rested({}, seed)
  world.powerOff(1, 2)
  const from = world.now
  expect(world.runUntil(() => isAt(world, 3, 4), 5000)).toBe(true)
  expect(world.now - from).toBeGreaterThan(3000)
  expect(world.violations).toEqual([])
})

test.each([1, 2])("[M12] the sites are cut off from each other: the ticket never pauses (%i)", (seed) => {
  const world = rested({}, seed)
  world.cut("north", "south")
  expect(longestPause(world, 30_000)).toBeLessThanOrEqual(5)
  expect(isAt(world, 1, 2)).toBe(true)
  expect(entry(world).ttl).toBeGreaterThan(1)
  world.heal()
  restsAgain(world)
  expect(world.violations).toEqual([])
})

test("[W16] the witness refuses a claim, whatever its epoch: it is not asked again and again", () => {
  const world = rested()
  world.witness.register(calmConfigOf("2x2", { version: 2 }))
  world.powerOff(1, 2)
  const { posts } = heard(world, 30_000)
  expect(posts).toBeLessThan(60)
  expect(isAt(world, 3, 4)).toBe(false)
})

test("[M12] long cut off from each other, and the witness away for half a minute: its lease rides that out", () => {
  const world = rested({ voice_ttl_ms: 40_000 })
  world.run(60_000)
  world.cut("north", "south")
  expect(longestPause(world, 45_000)).toBeLessThanOrEqual(5)
  world.witness.up = false
  expect(longestPause(world, 30_000)).toBeLessThanOrEqual(5)
  world.witness.up = true
  expect(longestPause(world, 30_000)).toBeLessThanOrEqual(5)
  expect(isAt(world, 1, 2)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[M12] [W11] the holder has woken the witness's vote and is lost: the other site waits for it", () => {
  const world = rested()
  world.cut("north", "south")
  world.run(15_000)
  world.powerOff(1, 2)
  world.run(7000)
  expect(isAt(world, 3, 4)).toBe(false)
  expect(world.runUntil(() => isAt(world, 3, 4), 10_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[M12] the witness is away: nothing stops while the sites hear each other, and it is not asked", () => {
  const world = rested()
  world.witness.up = false
  expect(longestPause(world, 120_000)).toBeLessThanOrEqual(5)
  world.witness.up = true
  world.run(60_000)
  expect(isAt(world, 1, 2)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[M12] one direction between the sites is cut, either one: the ticket stays", () => {
  for (const [from, to] of [
    [1, 3],
    [3, 1],
  ] as const) {
    const world = rested()
    for (const a of [from, from + 1]) for (const b of [to, to + 1]) world.cuts.add(`${a}>${b}`)
    expect(longestPause(world, 30_000)).toBeLessThanOrEqual(5)
    expect(isAt(world, 1, 2)).toBe(true)
    expect(world.violations).toEqual([])
  }
})

// Clusters in which both sites used to claim at the same instant. The loser could then not vote for the holder.
test.each([7, 24])(
  "[M10] WAN and witness away, and back at the same instant: the votes of the sites are enough afterwards (%i)",
  (seed) => {
    const delays = { wanDelay: 5 + 10 * (seed % 9), witnessDelay: 15 + 20 * (seed % 7) }
    const world = new World(calmConfigOf("2x2"), { seed, ...delays })
    world.start()
    expect(world.runUntil(() => isAt(world, 1, 2), 30_000)).toBe(true)
    world.run(20_000)
    world.cut("north", "south")
    world.witness.up = false
    world.run(12_000 + 137 * seed)
    expect(world.active("ledger")).toEqual([])
    world.heal()
    world.witness.up = true
    expect(world.runUntil(() => isAt(world, 1, 2, 3, 4), 20_000)).toBe(true)
    restsAgain(world)
    expect(world.violations).toEqual([])
  },
)

test.each([1, 3])(
  "[M10] the witness returns before the WAN: the loser's vote goes to the holder once the sites hear each other (%i)",
  (seed) => {
    const world = rested({}, seed)
    world.cut("north", "south")
    world.witness.up = false
    world.run(20_000 + 1_000 * seed)
    world.witness.up = true
    expect(world.runUntil(() => isAt(world, 1, 2, 3, 4), 10_000)).toBe(true)
    world.run(30_000)
    world.heal()
    restsAgain(world)
    expect(world.violations).toEqual([])
  },
)

test("[M12] the coordinator loses its path to the witness with the WAN: another member wakes the vote", () => {
  const world = rested()
  const coordinator = world.core(1).view?.coordinator ?? 0
  world.cut("north", "south")
  world.cut(coordinator, "@witness")
  expect(longestPause(world, 30_000)).toBeLessThanOrEqual(5)
  expect(isAt(world, 1, 2)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[W17] a member that does not coordinate cannot post: an alert is raised within a minute, and later resolved", () => {
  const world = new World(calmConfigOf("2x2"), { seed: 1 })
  world.start()
  expect(world.runUntil(() => isAt(world, 1, 2), 30_000)).toBe(true)
  const { coordinator, members } = world.core(1).view ?? { coordinator: 0, members: [] }
  const member = members.find((id) => id !== coordinator) ?? 0
  const heard = () =>
    world.log.flatMap(({ event, fields }) => (event.startsWith("witness-") && fields.subject ? [event] : []))
  world.cut(member, "@witness")
  expect(world.runUntil(() => heard().includes("witness-unreachable"), 60_000)).toBe(true)
  expect(world.core(member).health.uplink).toBe("failing")
  expect(world.core(coordinator).view?.coordinator).toBe(coordinator)
  world.heal()
  expect(world.runUntil(() => heard().includes("witness-reachable"), 60_000)).toBe(true)
  expect(world.core(member).health.uplink).toBe("ok")
  expect(world.violations).toEqual([])
})

test("[W17] [R15] a coordinator without a connection to the witness gives its role away before it has to post", () => {
  const world = rested()
  const previous = world.core(1).view?.coordinator ?? nodeId(0)
  world.event(previous, { kind: "uplink-checked", problem: "timeout" })
  world.run(2_000)
  expect(world.core(previous).view?.coordinator).not.toBe(previous)
  world.event(previous, { kind: "uplink-checked", problem: undefined })
  expect(world.core(previous).health.uplink).toBe("ok")
  expect(world.violations).toEqual([])
})

test.each([5, 6])(
  "[M10] a site that returns after the loss of its power leaves the ticket to its holder, and votes for it (%i)",
  (seed) => {
    const world = rested({}, seed)
    world.powerOff(1, 2)
    expect(world.runUntil(() => isAt(world, 3, 4), 10_000)).toBe(true)
    world.run(100 * seed)
    world.start(1, 2)
    restsAgain(world)
    world.run(20_000)
    expect(isAt(world, 3, 4)).toBe(true)
    expect(world.violations).toEqual([])
  },
)
