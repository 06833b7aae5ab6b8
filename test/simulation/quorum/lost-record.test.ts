/** What nodes store about their peers, and nodes that lost their record (SPEC S8, V12, W6). */
import { describe, expect, test } from "vitest"
import { hasQuorum } from "../../../node-agent/core/quorum/rights.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { siteId, ticketName } from "../../../protocol/units.ts"
import { calmConfigOf, calmRing } from "../../support/calm.ts"
import { oneSite, type Plain, service, sitesOf, threePairs, witness } from "../../support/config-builder.ts"
import { apply, calmCluster, changeableWorld, install } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const worldOf = (plain: Plain): World => changeableWorld(plain, 4)

describe("[S8] a node that returns to a service with a higher quorum epoch keeps that epoch", () => {
  test.each([
    ["with `init`", false],
    ["without", true],
  ])(
    "a pair grows to three, all go down, and the one that had quorum stays away; the third started %s",
    (_, isLost) => {
      const world = worldOf(calmCluster(2, 1))
      world.start()
      world.run(8_000)
      world.kill(1)
      world.run(20_000)
      expect(world.active("ledger")).toEqual([2])
      world.start(1)
      world.run(20_000)
      expect(apply(world, 1, calmCluster(3, 2))).toContain("done")
      install(world, calmCluster(3, 2), 3)
      if (isLost) world.loseDisk(3)
      world.start(3)
      world.run(60_000)
      world.kill(1, 2, 3)
      world.run(3_000)
      world.start(1, 3)
      world.run(30_000)
      expect(world.active("ledger")).toHaveLength(1)
      expect(world.violations).toEqual([])
    },
  )

  test("[V12] so does one that lost its record since", () => {
    const world = new World(calmConfigOf("1x4"), { seed: 4 })
    world.start()
    world.run(5_000)
    world.kill(1, 2)
    world.run(20_000)
    expect(world.active("ledger")).toHaveLength(1)
    world.start(1, 2)
    world.run(20_000)
    world.kill(4)
    world.loseDisk(4)
    world.run(3_000)
    world.start(4)
    world.run(90_000)
    expect(world.core(4).durable.state.forgot).toBe(false)
    world.kill(1, 2, 3, 4)
    world.run(5_000)
    world.start(1, 2, 4)
    world.run(60_000)
    expect(world.active("ledger")).toHaveLength(1)
    expect(world.violations).toEqual([])
  })
})

test("[M9] [V12] a node that lost its record does not vote with one that never knew, although the two are the majority", () => {
  const world = worldOf({
    ...sitesOf({ north: 1, south: 3 }),
    witness,
    service: [service("ledger", selfLease)],
  })
  // The witness never hears of the ticket. North has it by the vote of south, of which node 2 never hears.
  world.witness.up = false
  world.cut("north", "@witness")
  world.start(1)
  world.run(1_000)
  world.start(3, 4)
  expect(world.runUntil(() => world.active("ledger")[0] === 1, 30_000)).toBe(true)
  world.run(2_000)
  world.kill(3, 4)
  world.loseDisk(3)
  world.cut("north", "south")
  world.witness.up = true
  world.start(2, 3)
  world.run(25_000)
  for (const id of [2, 3])
    expect(hasQuorum(world.core(id), localTime(world.host(id), world.now)), `node ${id}`).toBe(false)
  world.start(4)
  expect(world.runUntil(() => world.active("ledger").some((id) => id > 1), 60_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[W6] [V12] a site that lost its pin trusts no witness after a restart either, until an operator accepts one", () => {
  const world = new World(calmConfigOf("2x1"), { seed: 4 })
  world.start()
  world.run(20_000)
  world.kill(2)
  world.loseDisk(2)
  world.start(2)
  world.run(60_000)
  world.kill(2)
  world.cut("north", "south")
  world.cut("south", "@witness")
  world.run(1_000)
  world.start(2)
  world.run(40_000)
  world.witness.replace()
  world.cuts.delete("south>@witness")
  world.cuts.delete("@witness>south")
  world.run(30_000)
  expect(world.core(2).witness.pin).toBeUndefined()
  expect(world.core(2).witness.quarantine).toBe("no-pin")
  expect(world.active("ledger")).not.toContain(2)
  world.command(2, { kind: "witness-accept" })
  world.run(60_000)
  expect(world.core(2).witness.pin).toBe(world.witness.state.witness)
  expect(world.violations).toEqual([])
})

test("[W6] a node that learns the pin from its peer ends the alert about its quarantine", () => {
  const world = worldOf(calmCluster(2, 1))
  world.start()
  world.run(10_000)
  world.kill(1)
  world.loseDisk(1)
  world.cut(1, 2)
  world.start(1)
  expect(world.runUntil(() => world.core(1).witness.quarantine === "no-pin", 60_000)).toBe(true)
  world.heal()
  world.run(10_000)
  const events = world.core(1).recent.filter(({ kind }) => /^witness-(quarantined|known)$/.test(kind))
  const subject = world.witness.state.witness.slice(0, 8)
  expect(events).toMatchObject([
    { kind: "witness-quarantined", subject },
    { kind: "witness-known", subject },
  ])
  expect(world.violations).toEqual([])
})

test("[V12] votes come back where the witness was never met", () => {
  const world = worldOf(calmCluster(3, 1))
  for (const id of [1, 2, 3]) world.cut(id, "@witness")
  world.start()
  world.run(10_000)
  for (const id of [1, 2, 3]) {
    world.kill(id)
    world.loseDisk(id)
    world.run(1_000)
    world.start(id)
    world.run(60_000)
  }
  world.kill(3)
  world.run(10_000)
  expect(world.active("ledger")).toHaveLength(1)
  expect(world.violations).toEqual([])
})

describe("[V12] a whole site asks the witness for what none of its nodes remembers", () => {
  /** Node 1 of two acts alone under higher and higher quorum lease epochs, and loses its record. */
  function forgetsAlone(): World {
    const world = new World(calmConfigOf("1x2"), { seed: 3 })
    world.start()
    world.run(8_000)
    world.kill(2)
    for (let restart = 0; restart < 3; restart += 1) {
      world.run(15_000)
      expect(world.active("ledger")).toEqual([1])
      world.kill(1)
      world.run(500)
      world.start(1)
    }
    world.run(15_000)
    world.kill(1)
    world.loseDisk(1)
    return world
  }

  test.each([
    ["at once", 0],
    ["when its amnesia is over", 15_000],
  ])("its service continues at a higher epoch: the other node comes %s", (_, wait) => {
    const world = forgetsAlone()
    world.start(1)
    world.run(wait)
    world.start(2)
    expect(world.runUntil(() => world.core(1).view?.asksWitness === true, 3000)).toBe(true)
    expect(world.runUntil(() => world.active("ledger").length === 1, 2000)).toBe(true)
    world.run(20_000)
    expect(world.core(1).view?.standing.kind).toBe("majority-alone")
    expect(world.core(1).durable.state.forgot).toBe(false)
    expect(world.violations).toEqual([])
  })

  test.each(["1x4", "1x4-last-man-standing"] as const)("%s: so does one of which half forgot", (layout) => {
    const world = new World(calmConfigOf(layout), { seed: 4 })
    world.start()
    world.run(10_000)
    world.kill(3, 4)
    world.run(25_000)
    expect(world.active("ledger")).toHaveLength(1)
    world.kill(1, 2)
    world.loseDisk(1)
    world.loseDisk(2)
    world.run(1_000)
    world.start()
    expect(world.runUntil(() => world.active("ledger").length === 1, 5000)).toBe(true)
    expect(world.core(3).view?.asksWitness).toBe(true)
    world.run(30_000)
    expect(world.core(3).view?.asksWitness).toBe(false)
    expect(world.violations).toEqual([])
  })

  test("a service that runs with the witness's vote is not interrupted", () => {
    const world = new World(calmConfigOf("2x2"), { seed: 1 })
    world.start()
    world.run(12_000)
    world.kill(1)
    world.run(8000)
    world.loseDisk(1)
    world.start(1)
    const isGone = () => world.active("ledger").length !== 1
    expect(world.runUntil(isGone, 14_000)).toBe(false)
    expect(world.core(1).durable.state.forgot).toBe(false)
    expect(world.violations).toEqual([])
  })

  test.each(["2x2", "1x4"] as const)(
    "%s: where the witness does not answer it waits, and then goes on without",
    (layout) => {
      const world = new World(calmConfigOf(layout), { seed: 2 })
      world.start()
      world.run(12_000)
      world.cut(1, "@witness")
      for (const id of [2, 3, 4]) world.cut(id, "@witness")
      world.kill(1, 2)
      world.loseDisk(1)
      if (layout === "1x4") world.loseDisk(2)
      world.start(1, 2)
      world.run(9_000)
      expect(world.core(1).view?.asksWitness).toBe(true)
      expect(world.active("ledger").filter((id) => id < 3)).toEqual([])
      world.run(15_000)
      expect(world.core(1).view?.asksWitness).toBe(false)
      expect(world.core(1).durable.state.forgot).toBe(false)
      expect(world.core(2).durable.state.forgot ?? false).toBe(false)
      expect(world.violations).toEqual([])
    },
  )

  test("an earlier failed request says nothing about what another node has done since", () => {
    const last = oneSite(3, { policy: "last-man-standing" })
    const world = worldOf({ ...last, witness, timings: calmRing, service: [service("ledger", selfLease)] })
    world.start()
    world.run(10_000)
    for (const id of [1, 2, 3]) world.cut(id, "@witness")
    world.kill(1)
    world.loseDisk(1)
    world.run(500)
    world.start(1)
    expect(world.runUntil(() => world.core(1).withoutWitness, 20_000)).toBe(true)
    for (const [a, b] of [
      [1, 2],
      [1, 3],
      [2, 3],
    ] as const)
      world.cut(a, b)
    world.run(1000)
    expect(world.core(1).withoutWitness).toBe(false)
    // Node 2 acts alone with the witness, and loses its record as well.
    world.cuts.delete("2>@witness")
    world.cuts.delete("@witness>2")
    expect(world.runUntil(() => world.active("ledger")[0] === 2, 30_000)).toBe(true)
    const quorumOf = (id: number) => Number(world.epochOf(id, "ledger")?.split(".")[1])
    const before = quorumOf(2)
    world.kill(2)
    world.loseDisk(2)
    world.cut(2, "@witness")
    world.start(2)
    world.run(25_000)
    expect(world.core(2).amnesiaUntil).toBeUndefined()
    world.heal()
    expect(world.runUntil(() => world.core(3).view?.asksWitness === true, 5000)).toBe(true)
    expect(world.runUntil(() => world.active("ledger").length === 1, 30_000)).toBe(true)
    const [owner = 0] = world.active("ledger")
    expect(quorumOf(owner)).toBeGreaterThan(before)
    expect(world.violations).toEqual([])
  })

  test("while it asks, the configuration may change", () => {
    const world = worldOf(calmCluster(2, 1))
    world.start()
    world.run(8_000)
    world.kill(2)
    world.run(500)
    world.loseDisk(2)
    world.start(2)
    expect(world.runUntil(() => world.core(1).view?.asksWitness === true, 3000)).toBe(true)
    world.run(500)
    const timings = { voice_ttl_ms: 11_000 }
    expect(apply(world, 1, calmCluster(2, 2, { witness, timings }))).toContain("done")
    world.run(500)
    expect(world.core(2).view?.asksWitness).toBe(true)
    world.run(30_000)
    expect(world.core(2).view?.asksWitness).toBe(false)
    expect(world.violations).toEqual([])
  })
})

test("[V12] what a tie-breaker that forgot may have given away alone is not held once more by its neighbour's votes", () => {
  const world = worldOf({ ...threePairs(), timings: calmRing, service: [service("ledger", selfLease)] })
  world.start()
  world.run(15_000)
  expect(world.active("ledger")).toEqual([1])
  for (const id of [1, 3, 4, 5, 6]) world.cut(2, id)
  world.run(1500)
  world.command(1, { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") })
  expect(world.runUntil(() => world.active("ledger")[0] === 3, 8000)).toBe(true)
  world.kill(1)
  world.loseDisk(1)
  world.heal()
  for (const id of [3, 4, 5, 6]) for (const other of [1, 2]) world.cut(other, id)
  world.start(1)
  expect(world.runUntil(() => world.core(2).view?.recordLost[0] === 1, 3000)).toBe(true)
  world.run(30_000)
  expect(world.violations).toEqual([])
})

test.each([
  ["with a witness", { witness }],
  ["without", {}],
])("[LC4] [V12] %s: no change under which the valid votes would not be enough", (_, more) => {
  const world = worldOf(calmCluster(2, 1, more))
  world.start()
  world.run(8_000)
  world.kill(2)
  world.run(1_000)
  world.loseDisk(2)
  world.start(2)
  const isBack = () => {
    const { view } = world.core(1)
    return view?.members.length === 2 && view.wasQuorate && world.active("ledger").length === 1
  }
  expect(world.runUntil(isBack, 20_000)).toBe(true)
  expect(apply(world, 1, calmCluster(3, 2, more))).toMatch(
    /would have no quorum under the new configuration: .* gets its vote only after a wait/,
  )
  world.run(60_000)
  // It remembers again.
  expect(apply(world, 1, calmCluster(3, 2, more))).toContain("done")
  expect(world.violations).toEqual([])
})

test("[S2] [V12] a site that regains an epoch which a voter forgot waits for the fencing of nodes that acted above it", () => {
  const world = worldOf({
    ...sitesOf({ north: 1, south: 1, west: 1 }),
    timings: calmRing,
    service: [service("ledger", { proof: "self-lease", self_lease_margin_ms: 20_000 })],
  })
  const actsAt = (site: number) => world.runUntil(() => world.active("ledger")[0] === site, 60_000)
  world.start()
  expect(actsAt(1)).toBe(true)
  for (const [from, to] of [
    [1, 2],
    [2, 1],
  ] as const) {
    world.kill(from)
    expect(actsAt(to)).toBe(true)
    world.start(from)
    world.run(5000)
  }
  world.cut("north", "south")
  world.cut("north", "west")
  expect(actsAt(2)).toBe(true)
  world.run(25_000)
  // South acts above north's epoch, with west's vote. West forgets it, and meets north alone.
  world.freeze(2)
  world.kill(3)
  world.loseDisk(3)
  world.cut("west", "south")
  world.start(3)
  world.run(9000)
  world.command(3, { kind: "maintenance-on", service: undefined, isLocal: true })
  world.run(1300)
  world.heal()
  world.cut("south", "north")
  world.cut("south", "west")
  const ticket = () => world.core(1).tickets.get(ticketName("main"))
  expect(world.runUntil(() => ticket()?.gainedAt !== undefined, 10_000)).toBe(true)
  expect(ticket()?.epoch).toBe(3)
  world.run(10_000)
  expect(world.active("ledger")).toEqual([])
  expect(actsAt(1)).toBe(true)
  expect(world.violations.filter((each) => !each.includes(" I3 "))).toEqual([])
})
