/** A database that cannot run at its site moves to the other one, and nodes of other sites join and leave (SPEC RS21, RS27). */
import { describe, expect, test } from "vitest"
import type { OperatorCommand } from "../../../node-agent/core/step/events.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { nodeId, serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import type { Plain } from "../../support/config-builder.ts"
import type { LayoutName } from "../../support/layouts.ts"
import { World } from "../world/world.ts"
import { replicated } from "./chaos.ts"
import { setAt } from "./setup.ts"

const [ledger, main] = [serviceName("ledger"), ticketName("main")]
const seed = Number(process.env.FIRST ?? 1)

interface Setup {
  readonly keys?: Partial<ServiceConfig>
  readonly file?: Plain
  /** Size of the in-sync set that is awaited. All nodes, if left out. */
  readonly size?: number
  /** Adds a service without replicas that names the database in this key. */
  readonly dependency?: "onlyWith" | "after"
}

function inSync(layout: LayoutName, { keys, file, size, dependency }: Setup = {}): World {
  const config = calmConfigOf(layout, file)
  const services = config.services.map((each) => ({ ...each, otherSites: "in-sync" as const, ...keys }))
  const companions = config.services.flatMap((each) =>
    dependency ? { ...each, name: serviceName("web"), [dependency]: [ledger] } : [],
  )
  const all = [...replicated({ ...config, services }).services, ...companions]
  const world = new World({ ...config, services: all }, { seed })
  world.start()
  expect(world.runUntil(() => setAt(world, 1).length === (size ?? config.nodes.length), 60_000)).toBe(true)
  world.run(1_500)
  expect(world.active(ledger)).toEqual([1])
  return world
}

/** Waits until one of these nodes acknowledges writes, and checks that none was lost. */
function writesOn(world: World, ids: readonly number[], within: number): void {
  let count = Number.POSITIVE_INFINITY
  const isWriting = (): boolean => {
    if (!ids.includes(world.active(ledger)[0] ?? 0)) count = Number.POSITIVE_INFINITY
    else count = Math.min(count, world.books.count(ledger))
    return world.books.count(ledger) > count + 3
  }
  const isMet = world.runUntil(isWriting, within)
  expect(world.violations).toEqual([])
  expect(isMet, `writes on ${ids} within ${within} ms`).toBe(true)
}

const seen = (world: World, name: string) => world.log.filter(({ event }) => event === name)
const holds = (world: World, id: number) => world.core(id).tickets.get(main)?.gainedAt !== undefined
const standby = (world: World, id: number) => world.command(id, { kind: "node-standby", node: nodeId(id) })
const online = (world: World, id: number) => world.command(id, { kind: "node-online", node: nodeId(id) })
const leave = (world: World, id: number) => world.event(nodeId(id), { kind: "stop-requested" })
const nodesAt = (world: World, site: string) =>
  world.config.nodes.filter((each) => each.site === site).map(({ id }) => id)

function cutSites(world: World): void {
  for (const north of nodesAt(world, "north"))
    for (const south of nodesAt(world, "south")) {
      world.cut(north, south)
      world.replicas.cuts.add(`${north}>${south}`).add(`${south}>${north}`)
    }
}

function answerTo(world: World, id: number, command: OperatorCommand) {
  const asked = world.command(id, command)
  world.run(1_500)
  return world.answers.find(({ request }) => request === asked)?.result
}

/** What makes a node unable, and within how many ms the other site then takes writes. */
const troubles: readonly (readonly [string, number, (world: World, id: number) => void])[] = [
  [
    "a failing start",
    3_000,
    (world, id) => {
      world.services.failing.add(`${id}:${ledger}`)
      world.die(id, ledger)
    },
  ],
  [
    "a failing promotion",
    3_000,
    (world, id) => {
      world.replicas.unpromotable.add(`${id}:${ledger}`)
      world.die(id, ledger)
    },
  ],
  [
    "lost data",
    3_000,
    (world, id) => {
      world.loseWrites(world.host(id), ledger, 10_000)
      world.die(id, ledger)
    },
  ],
  ["an obstacle", 3_000, (world, id) => world.obstruct(id, ledger, 60_000)],
  ["a full disk for lease files", 5_000, (world, id) => world.fillLeaseDisk(id, true)],
  ["a standby", 1_500, standby],
  ["an agent that leaves", 1_500, leave],
]

describe.each(["2x1", "2x2"] as const)("[RS21] %s: the ticket is released to the other site", (layout) => {
  test.each(layout === "2x1" ? troubles : troubles.slice(-3, -1))("after %s", (_, within, trouble) => {
    const world = inSync(layout)
    const [south = 0] = nodesAt(world, "south")
    for (const id of nodesAt(world, "north").toReversed()) trouble(world, id)
    writesOn(world, nodesAt(world, "south"), within)
    expect(world.core(south).tickets.get(main)?.releasedEpoch, "no fencing was needed").toBe(1)
    expect([...seen(world, "mandate-lost"), ...seen(world, "service-down")]).toEqual([])
  })
})

test("[RS21] a database that dies once is restarted, and moves when it dies again", () => {
  const world = inSync("2x1")
  world.die(1, ledger)
  world.run(500)
  writesOn(world, [1], 3_000)
  expect(world.runUntil(() => setAt(world, 1).length === 2, 10_000)).toBe(true)
  world.die(1, ledger)
  writesOn(world, [2], 3_000)
})

test("[RS7] a primary that was alone and lost its data is not promoted again", () => {
  const world = inSync("2x1", { keys: { otherSites: undefined }, size: 1 })
  world.loseWrites(world.host(1), ledger, 10_000)
  world.die(1, ledger)
  world.run(3_000)
  expect([world.active(ledger), world.violations]).toEqual([[], []])
})

test("[RS21] a database moves if its instance does not start again", () => {
  const world = inSync("2x1")
  const carryOut = world.replicas.carryOut.bind(world.replicas)
  world.replicas.carryOut = (host, effect) => (host.id === 1 ? undefined : carryOut(host, effect))
  world.die(1, ledger)
  writesOn(world, [2], 9_000)
})

test("[RS21] a database moves when both agents of its site leave", () => {
  const world = inSync("2x2")
  for (const id of [2, 1]) leave(world, id)
  writesOn(world, [3, 4], 1_500)
})

test.each([
  ["2x1", 1],
  ["2x2", 2],
] as const)("[RS21] %s: a database moves if node %i cannot write its record", (layout, full) => {
  const world = inSync(layout)
  world.host(full).diskFull = true
  world.die(1, ledger)
  // No release can be stored, so all votes run out, also that of the witness.
  writesOn(world, nodesAt(world, "south"), 25_000)
  world.host(full).diskFull = false
  const [south = 0] = world.active(ledger)
  expect(world.runUntil(() => setAt(world, south).length === world.hosts.size, 30_000)).toBe(true)
  writesOn(world, [south], 1_000)
})

test("[RS21] a site whose only in-sync node is lost releases the ticket", () => {
  const world = inSync("2x2")
  world.replicas.cuts.add("1>2")
  expect(world.runUntil(() => !setAt(world, 1).includes(2), 5_000)).toBe(true)
  world.powerOff(1)
  writesOn(world, [3, 4], 5_000)
})

test("[RS21] the ticket stays while another node of the site is able", () => {
  const world = inSync("2x2")
  standby(world, 1)
  writesOn(world, [2], 2_000)
  expect(seen(world, "mandate-released")).toEqual([])
})

test("[RS21] of three sites, the ticket goes to one that is able", () => {
  const world = inSync("3x1")
  standby(world, 2)
  standby(world, 1)
  writesOn(world, [3], 4_000)
})

test.each([1, 2])(
  "[RS21] sites that both fail take turns less and less often, until node %i is repaired",
  (id) => {
    const world = inSync("2x1")
    for (const each of [1, 2]) world.services.failing.add(`${each}:${ledger}`)
    world.die(1, ledger)
    world.run(60_000)
    expect(seen(world, "mandate-released").length).toBeLessThanOrEqual(7)
    expect(seen(world, "service-down")).not.toEqual([])
    world.services.failing.delete(`${id}:${ledger}`)
    world.command(id, { kind: "service-cleanup", service: ledger })
    writesOn(world, [id], 4_000)
  },
)

test.each([1, 2])("[RS21] with both sites in standby the ticket stays, until node %i is online", (id) => {
  const world = inSync("2x1")
  standby(world, 2)
  world.run(1_100)
  const refusal = answerTo(world, 1, { kind: "ticket-move", ticket: main, to: siteId("south") })
  expect(refusal?.message).toContain("no node of site south is able to run ledger")
  standby(world, 1)
  world.run(10_000)
  expect([world.active(ledger), holds(world, 1)]).toEqual([[], true])
  online(world, id)
  writesOn(world, [id], 3_000)
})

test("[RS21] the ticket does not go to a site whose data are below the floor", () => {
  const world = inSync("2x1")
  standby(world, 2)
  standby(world, 1)
  world.run(2_000)
  world.loseWrites(world.host(2), ledger, 10_000)
  world.powerOff(2)
  world.start(2)
  world.run(15_000)
  expect([world.active(ledger), holds(world, 2)]).toEqual([[], false])
  online(world, 1)
  writesOn(world, [1], 8_000)
})

test("[RS21] an unable site leaves the ticket to a silent one, and claims it again when it is able", () => {
  const world = inSync("2x1")
  standby(world, 2)
  standby(world, 1)
  world.run(2_000)
  cutSites(world)
  world.run(20_000)
  expect([holds(world, 1), holds(world, 2)]).toEqual([false, false])
  const { services } = statusOf(world.core(2), localTime(world.host(2), world.now))
  expect(services[0]?.reason).toContain("n2 is in standby")
  expect(seen(world, "service-down").map(({ node }) => node)).toContain(2)
  online(world, 2)
  writesOn(world, [2], 5_000)
})

test.each<[string, (world: World) => void, Setup]>([
  ["in maintenance", (world) => world.command(1, { kind: "maintenance-on", service: ledger }), {}],
  ["after a stop", (world) => world.command(1, { kind: "service-stop", service: ledger }), {}],
  [
    "to a site in maintenance",
    (world) => world.command(2, { kind: "maintenance-on", service: undefined, isLocal: true }),
    {},
  ],
  ["without the key", () => undefined, { keys: { otherSites: undefined }, size: 1 }],
])("[RS21] nothing moves %s", (_, prepare, setup) => {
  const world = inSync("2x1", setup)
  prepare(world)
  world.run(1_100)
  standby(world, 1)
  world.run(8_000)
  expect([holds(world, 1), seen(world, "mandate-released")]).toEqual([true, []])
})

test("[RS21] a site without confirmations backs off after 20 s, and an operator can accept the loss there", () => {
  const world = inSync("2x1")
  world.powerOff(1, 2)
  world.witness.replace()
  world.run(15_000)
  world.start(1)
  world.run(10_000)
  world.command(1, { kind: "witness-accept" })
  expect(world.runUntil(() => holds(world, 1), 30_000)).toBe(true)
  world.run(19_000)
  expect(holds(world, 1)).toBe(true)
  world.run(5_000)
  expect([holds(world, 1), world.active(ledger)]).toEqual([false, []])
  expect(seen(world, "service-down")).not.toEqual([])
  const answer = answerTo(world, 1, { kind: "service-accept-loss", service: ledger, node: nodeId(1) })
  expect(answer?.kind).toBe("done")
  expect(world.runUntil(() => world.active(ledger)[0] === 1, 5_000)).toBe(true)
})

test.each(["2x1", "2x2"] as const)(
  "[RS27] %s: a node of another site that leaves is out of the set immediately",
  (layout) => {
    const world = inSync(layout)
    const id = world.hosts.size
    leave(world, id)
    const awaited = () => world.replicas.instance(nodeId(1), ledger).waitsFor
    expect(world.runUntil(() => !awaited().includes(nodeId(id)), 500)).toBe(true)
    expect(world.runUntil(() => world.host(id).node === undefined, 1_000)).toBe(true)
    // Its instance still follows.
    expect(world.runUntil(() => awaited().includes(nodeId(id)), 12_000)).toBe(false)
    world.start(id)
    expect(world.runUntil(() => setAt(world, 1).includes(id), 15_000)).toBe(true)
  },
)

test("[RS24] [RS27] nodes of a silent site keep no other node from joining", () => {
  const world = inSync("2x2")
  for (const id of [3, 4, 2]) world.replicas.cuts.add(`1>${id}`)
  world.kill(3, 4)
  expect(world.runUntil(() => setAt(world, 1).length === 1, 7_000)).toBe(true)
  world.replicas.cuts.clear()
  expect(world.runUntil(() => setAt(world, 1).includes(2), 8_000)).toBe(true)
  world.powerOff(1)
  writesOn(world, [2], 20_000)
})

test("[RS27] `synchronous` applies per site", () => {
  const world = inSync("2x3", { keys: { synchronous: 1 }, size: 3 })
  // The witness's vote is awake after the first start.
  world.run(16_000)
  expect(setAt(world, 1)).toEqual([1, 2, 4])
  world.powerOff(1, 2, 3)
  writesOn(world, [4], 6_000)
  expect(world.runUntil(() => setAt(world, 4).length === 2, 10_000)).toBe(true)
})

test("[RS11] [RS27] with `alone = wait`, each write is at both sites", () => {
  const world = inSync("2x1", { keys: { alone: "wait" } })
  world.command(1, { kind: "service-move", service: ledger, to: nodeId(2) })
  writesOn(world, [2], 1_000)
  cutSites(world)
  world.run(100)
  const before = world.books.count(ledger)
  world.run(6_000)
  expect([world.active(ledger), world.books.count(ledger)]).toEqual([[2], before])
  world.heal()
  world.replicas.cuts.clear()
  writesOn(world, [2], 10_000)
})

test.each([
  ["behind", 3],
  ["ahead of", 2],
])("[RS16] [RS24] a node of another site that is %s the new primary is in sync again", (_, late) => {
  const world = inSync("2x2")
  world.replicas.cuts.add(`1>${late}`)
  world.run(200)
  world.powerOff(1)
  writesOn(world, [2], 5_000)
  expect(world.runUntil(() => setAt(world, 2).length === 3, 10_000)).toBe(true)
  world.powerOff(2)
  writesOn(world, [3, 4], 20_000)
})

describe("south got the ticket, both sites lost power, and south lost its record", () => {
  function afterOutage(dependency: NonNullable<Setup["dependency"]> = "onlyWith"): World {
    const world = inSync("2x1", { dependency })
    world.powerOff(1)
    expect(world.runUntil(() => holds(world, 2), 30_000)).toBe(true)
    world.powerOff(2)
    world.loseDisk(2)
    return world
  }
  const gained = (world: World) => seen(world, "mandate-gained").map(({ fields }) => fields.detail)

  test("[M6] north does not claim the epoch that the witness shows for south", () => {
    const world = afterOutage()
    // North begins its claim before the first reply, and south votes only after its amnesia.
    world.witnessUp = false
    world.start(1, 2)
    expect(world.runUntil(() => world.core(1).tickets.get(main)?.claimingSince !== undefined, 30_000)).toBe(
      true,
    )
    world.witnessUp = true
    expect(world.runUntil(() => holds(world, 1) || holds(world, 2), 30_000)).toBe(true)
    expect(gained(world)).toEqual([...new Set(gained(world))])
  })

  test.each(["onlyWith", "after"] as const)(
    "[RS21] a service with %s does not keep north at that epoch",
    (key) => {
      const world = afterOutage(key)
      world.witnessUp = false
      world.start(1, 2)
      expect(world.runUntil(() => holds(world, 1), 30_000)).toBe(true)
      world.witnessUp = true
      world.run(10_000)
      world.command(2, { kind: "witness-accept" })
      writesOn(world, [1, 2], 90_000)
    },
  )
})
