/** SPEC M5 in a cluster that has outgrown the parts of a vote's number. */
import { describe, expect, test } from "vitest"
import type { DurableVote } from "../../../node-agent/core/step/durable.ts"
import { epoch, siteId, ticketName } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { World } from "../world/world.ts"
import { ageing, day } from "./ages.ts"
import { today } from "./counters.ts"
import { awaitOwner } from "./routines.ts"

const main = ticketName("main")
const south = [4, 5, 6]

/** North holds the ticket, with the vote of south. */
function holding(starts: Readonly<Record<string, number>>, pledgeNumber = 0): World {
  const ages = { date: today, uptime: () => 1_000, installed: () => today - day }
  const world = new World(calmConfigOf("2x3"), {
    ageing: ageing({ ...ages, startOf: ({ name }) => starts[name] }),
  })
  const tickets = [{ ticket: main, epoch: epoch(0), pledgeNumber, releasedEpoch: epoch(0) }]
  for (const host of world.hosts.values()) host.disk &&= { ...host.disk, tickets }
  world.start()
  expect(awaitOwner(world)).toBeLessThan(4)
  expect(world.runUntil(() => south.every((id) => storedVote(world, id) !== undefined), 20_000)).toBe(true)
  return world
}

const storedVote = (world: World, id: number): DurableVote | undefined => world.host(id).disk?.pledges[0]

describe("[M5] a vote that only one member has stored loses against a vote of a later view", () => {
  test.each([
    { outgrown: "ring sequence", starts: { "ring sequence": 2 ** 24 }, highest: 0 },
    { outgrown: "quorum epoch", starts: { "quorum epoch": 2 ** 20 }, highest: 2 ** 53 - 2 ** 34 },
    { outgrown: "count of votes", starts: {}, highest: 2 ** 20 },
  ])("beyond the bits of the $outgrown", ({ starts, highest }) => {
    const world = holding(starts, highest)
    const earlier = storedVote(world, 6)
    world.powerOff(6)
    // The vote of south expires, and its next view gives a new one.
    world.cut("north", "south")
    world.run(20_000)
    world.heal()
    const renumbered = () => (storedVote(world, 4)?.number ?? 0) > (earlier?.number ?? 0)
    expect(world.runUntil(renumbered, 60_000)).toBe(true)
    // The view before had ordered more votes, which reached only the disk of node 6.
    const { disk } = world.host(6)
    const number = (storedVote(world, 4)?.number ?? 0) + 1
    if (disk === undefined || earlier === undefined) throw new Error("node 6 has stored a vote")
    const tickets = disk.tickets.map((entry) => ({ ...entry, pledgeNumber: number }))
    world.host(6).disk = { ...disk, tickets, pledges: [{ ...earlier, site: siteId("south"), number }] }
    world.start(6)
    expect(world.runUntil(() => south.every((id) => world.core(id).view?.members.length === 3), 20_000)).toBe(
      true,
    )
    world.run(100)
    expect(south.map((id) => world.core(id).tickets.get(main)?.pledge?.site)).toEqual([
      "north",
      "north",
      "north",
    ])
    expect(storedVote(world, 6)?.site).toBe("north")
    expect(world.violations).toEqual([])
  })

  test("and the votes of a young cluster have their number alone, as in 0.4.0", () => {
    expect(Object.keys(storedVote(holding({}), 4) ?? {})).toEqual(["ticket", "site", "number", "epoch"])
  })
})
