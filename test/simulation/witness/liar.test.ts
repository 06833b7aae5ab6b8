/** SPEC I8, W26: what a witness cannot do with its replies. */
import { describe, expect, test } from "vitest"
import { repairRecord } from "../../../node-agent/core/recovery/repair.ts"
import { epoch, siteId, ticketName } from "../../../protocol/units.ts"
import { service, sitesOf, witness } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { fileOf, readDocument } from "../faults/documents.ts"
import { deceivedIn, type LieName, liarIn, lieNames, liesWithHonestVotes } from "../faults/liar.ts"
import { briefVotes } from "../faults/topology.ts"
import { World } from "../world/world.ts"

const main = ticketName("main")
const tables = {
  ...sitesOf({ north: 2, south: 2 }),
  witness,
  service: [service("ledger", selfLease)],
  timings: briefVotes("industrial"),
}

function formed(...lies: readonly LieName[]) {
  // The witness answers faster than the other site, so it can interfere with every claim.
  const world = new World(fileOf(tables), {
    seed: 1,
    readConfiguration: readDocument,
    witnessDelay: 5,
    wanDelay: 40,
  })
  world.witness.quiet = world.config.timings.summaryInterval
  const liar = liarIn(world, tables, 1)
  world.start()
  expectActive(world, [1, 2])
  world.run(3000)
  liar.lies = lies
  return { world, liar }
}

function expectActive(world: World, ids: readonly number[], within = 60_000): void {
  expect(world.runUntil(() => world.active("ledger").some((id) => ids.includes(id)), within)).toBe(true)
  expect([...world.violations, ...deceivedIn(world)]).toEqual([])
}

describe("[I8] [W26] a lying witness", () => {
  test.each(lieNames)("%s: a cluster with a majority keeps its service, and can move it", (lie) => {
    const { world, liar } = formed(lie)
    const state = () => [1, 2, 3, 4].map((id) => [world.core(id).view?.ring, world.epochOf(id, "ledger")])
    const before = state()
    world.run(8000)
    expect(state()).toEqual(before)
    expect(liar.count).toBeGreaterThan(2)
    expect(liar.count).toBeLessThan(60)
    expect(world.core(3).tickets.get(main)?.releasedEpoch).toBe(0)
    world.command(1, { kind: "ticket-move", ticket: main, to: siteId("south") })
    expectActive(world, [3, 4], 5000)
    world.powerOff(1, 2, 3, 4)
    world.start()
    expectActive(world, [1, 2, 3, 4])
  })

  test.each(liesWithHonestVotes)("%s: half a site takes over once the witness is honest", (lie) => {
    const { world, liar } = formed(lie)
    world.powerOff(1, 3, 4)
    world.run(10_000)
    liar.lies = []
    expectActive(world, [2])
  })

  test.each(lieNames)("%s: nodes that depend on the vote keep nothing forged", (lie) => {
    const { world } = formed(lie)
    world.powerOff(1, 3)
    world.run(6000)
    expect(deceivedIn(world)).toEqual([])
  })

  test("an id that does not fit into the token is not pinned at first contact", () => {
    const world = new World(fileOf(tables), { seed: 1 })
    world.uplink.tamper = (reply) => ({ ...reply, witness: "forged" })
    world.start()
    expectActive(world, [1, 2])
  })

  test("a site that missed a release learns of it from the witness, if it never hears the other site", () => {
    const { world } = formed()
    world.powerOff(3, 4)
    world.command(1, { kind: "ticket-move", ticket: main, to: siteId("south") })
    world.run(300)
    const released = world.core(1).tickets.get(main)?.releasedEpoch
    expect(released).toBeGreaterThan(0)
    world.powerOff(1, 2)
    world.start(3, 4)
    expectActive(world, [3, 4])
    expect([3, 4].map((id) => world.core(id).tickets.get(main)?.releasedEpoch)).toContain(released)
  })

  test("a site that missed a release learns of it with the other site's vote", () => {
    const { world } = formed()
    world.powerOff(3, 4)
    world.command(1, { kind: "ticket-move", ticket: main, to: siteId("south") })
    world.run(300)
    const released = world.core(1).tickets.get(main)?.releasedEpoch
    expect(released).toBeGreaterThan(0)
    world.witness.up = false
    world.command(1, { kind: "maintenance-on", service: undefined, isLocal: true })
    world.start(3, 4)
    expectActive(world, [3, 4])
    expect(Math.max(...[3, 4].map((id) => world.core(id).tickets.get(main)?.releasedEpoch ?? 0))).toBe(
      released,
    )
  })
})

test.each([2 ** 48 - 1, 2 ** 52])("[W26] nodes recover from records with the number %d", (number) => {
  const { world } = formed()
  const at = epoch(number)
  world.powerOff(1, 2, 3, 4)
  for (const host of world.hosts.values()) {
    const { disk } = host
    if (disk?.witness === undefined) throw new Error("expected a record with a pin")
    expect(repairRecord(disk, world.config)).toBe(disk)
    host.disk = {
      ...disk,
      ringSequence: at,
      voiceEpoch: at,
      tickets: [{ ticket: main, epoch: at, givenUp: at, releasedEpoch: at, pledgeNumber: at * 2 ** 34 }],
      pledges: disk.pledges.map((vote) => ({ ...vote, epoch: at, number: at * 2 ** 34 })),
      witness: { ...disk.witness, highest: disk.witness.highest.map((tag) => ({ ...tag, epoch: at })) },
    }
  }
  world.start()
  expectActive(world, [1, 2])
  world.run(5000)
  world.powerOff(1, 2, 3)
  expectActive(world, [4])
})

test("[W26] a stored false release does not cover the epochs that are claimed after a restart", () => {
  const { world } = formed()
  const releasedEpoch = epoch(60)
  world.powerOff(1, 2, 3, 4)
  for (const host of world.hosts.values()) {
    const { disk } = host
    host.disk = disk && { ...disk, tickets: disk.tickets.map((each) => ({ ...each, releasedEpoch })) }
  }
  world.start()
  expectActive(world, [1, 2])
  expect(world.core(1).tickets.get(main)?.epoch).toBeGreaterThan(releasedEpoch)
})
