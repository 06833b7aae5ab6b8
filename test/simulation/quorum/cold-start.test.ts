/**
 * SPEC M10: two sites that start at nearly the same time. Whichever gets the ticket gets all votes, so that the loss of any voter
 * stops no service.
 */
import { expect, test } from "vitest"
import { ticketName } from "../../../protocol/units.ts"
import { ticketLease } from "../../../protocol/witness/lease.ts"
import { entryOf } from "../../../worker/portable/arbiter/state.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { World } from "../world/world.ts"

const main = ticketName("main")

/** `starts`: when the nodes 1 to 4 start, in ms. Nodes 1 and 2 are the preferred site. */
function started(starts: readonly number[], seed: number): World {
  const world = new World(calmConfigOf("2x2"), { seed })
  const nodes = starts.map((start, index) => ({ start, id: index + 1 }))
  let passed = 0
  for (const { start, id } of nodes.toSorted((one, other) => one.start - other.start)) {
    world.run(start - passed)
    passed = start
    world.start(id)
  }
  return world
}

test.each([
  { what: "one holds when the other gets quorum", starts: [2612, 4750, 1188, 55], seed: 15 },
  { what: "both claim, the preferred one first", starts: [2777, 4782, 581, 1254], seed: 108 },
  { what: "both claim, the preferred one last", starts: [817, 3428, 1374, 1426], seed: 160 },
  { what: "both claim, and are asked by the other", starts: [538, 3484, 728, 1467], seed: 1 },
  { what: "one is about to claim while it votes for the other", starts: [104, 2100, 18, 111], seed: 1 },
  { what: "one claims when it first hears the other", starts: [4838, 4012, 1996, 2107], seed: 1479 },
])("[M10] $what: the holder gets both votes, and the witness's rests", ({ starts, seed }) => {
  const world = started(starts, seed)
  expect(world.runUntil(() => world.active("ledger").length === 1, 10_000)).toBe(true)
  world.run(20_000)
  const holder = world.core(world.active("ledger")[0] ?? 0).self.site
  for (const id of [1, 3]) expect(world.core(id).tickets.get(main)?.pledge).toMatchObject({ site: holder })
  expect(entryOf(world.arbiter, ticketLease(main))).toMatchObject({
    ttl: 1,
    grant: { holder: { site: holder } },
  })

  world.witness.up = false
  const [active] = world.active("ledger")
  world.run(60_000)
  expect(world.active("ledger")).toEqual([active])
  expect(world.violations).toEqual([])
})
