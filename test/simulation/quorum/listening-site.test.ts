/** SPEC M10.2: a site whose only node listens after its start (LC32.3) keeps its turn for a shared ticket. */
import { expect, test } from "vitest"
import { accepted, parse, service, sitesOf, witness } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

/** All sites share `main`, preferred in this order. North has a ticket to itself, and therefore listens. */
function worldOf(sites: Readonly<Record<string, number>>, seed = 1): World {
  const file = {
    ...sitesOf(sites),
    witness,
    ticket: [
      { name: "main", sites: Object.keys(sites) },
      { name: "local", sites: ["north"] },
    ],
    service: [
      service("ledger", { ...selfLease, ticket: "main" }),
      service("printer", { ...selfLease, ticket: "local" }),
    ],
  }
  return new World(accepted(parse(file)), { seed })
}

function siteOfLedger(world: World): string {
  expect(world.runUntil(() => world.active("ledger").length === 1, 60_000)).toBe(true)
  expect(world.violations).toEqual([])
  return world.core(world.active("ledger")[0] ?? 0).self.site
}

test.each([
  { north: 1, south: 1 },
  { north: 1, south: 3 },
  { north: 1, south: 2, west: 1 },
])("[M10] %o: the preferred site gets the ticket although it listens", (sites) => {
  for (const seed of [1, 2, 3]) {
    const world = worldOf(sites, seed)
    world.start()
    expect(siteOfLedger(world)).toBe("north")
  }
})

test("[M10] a preferred site that starts a second later keeps its turn", () => {
  const world = worldOf({ north: 1, south: 1 })
  world.start(2)
  world.run(1_000)
  world.start(1)
  expect(siteOfLedger(world)).toBe("north")
})

test("[M10] another site gets the ticket if the preferred one dies while it listens", () => {
  const world = worldOf({ north: 1, south: 1 })
  world.start()
  world.run(2_000)
  world.powerOff(1)
  expect(siteOfLedger(world)).toBe("south")
})
