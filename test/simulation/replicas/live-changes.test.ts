/** Live changes of services with replicas at two sites (SPEC LC8, RS19). */
import { expect, test } from "vitest"
import { refusalOfSites } from "../../../node-agent/core/configuration/other-sites.ts"
import { highestEpoch } from "../../../node-agent/core/ticket/edited-services.ts"
import { epoch, serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import {
  accepted,
  type Plain,
  parse,
  resource,
  service,
  sitesOf,
  witness,
} from "../../support/config-builder.ts"
import { apply, change, changeableWorld } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { documentOf, readDocument } from "../faults/documents.ts"
import { World } from "../world/world.ts"
import { setAt } from "./setup.ts"

const [ledger, main] = [serviceName("ledger"), ticketName("main")]
const replica = ["/usr/bin/ledgerctl", "replica"]

/** Two pairs of nodes. The service runs on a ticket of these sites, or there is neither. */
function pairs(version: number, nodes: readonly string[], ...sites: readonly string[]): Plain {
  const store = {
    ...selfLease,
    ticket: main,
    replicas: true,
    nodes,
    resource: [resource("store", { replica })],
  }
  const aux = { name: "aux", sites: ["north", "south"] }
  return {
    ...{ ...sitesOf({ north: 2, south: 2 }), version, witness },
    ticket: sites.length === 0 ? [aux] : [aux, { name: main, sites }],
    service: sites.length === 0 ? [] : [service(ledger, store)],
  }
}

test("[RS19] a site that gets a removed service knows where its newest data are", () => {
  const first = pairs(1, ["n1", "n2", "n3", "n4"], "north", "south")
  const world = new World(accepted(parse(first)), { seed: 1, readConfiguration: readDocument })
  const runsOn = (...ids: readonly number[]) => ids.includes(world.active(ledger)[0] ?? 0)
  const move = (from: number, to: string) =>
    world.command(from, { kind: "ticket-move", ticket: main, to: siteId(to) })
  world.start()
  expect(world.runUntil(() => setAt(world, 1).length === 2 && runsOn(1), 60_000)).toBe(true)
  world.run(2_000)
  move(1, "south")
  expect(world.runUntil(() => runsOn(3, 4), 10_000)).toBe(true)
  world.run(10_000)
  move(3, "north")
  world.runUntil(() => world.core(1).tickets.get(main)?.gainedAt !== undefined, 10_000)
  // South misses what north writes, and that north removes the service.
  for (const south of [3, 4]) {
    for (const other of [1, 2, "@witness"]) world.cut(south, other)
    for (const north of [1, 2]) world.replicas.cuts.add(`${north}>${south}`).add(`${south}>${north}`)
  }
  expect(world.runUntil(() => runsOn(1, 2), 10_000)).toBe(true)
  world.run(5_000)
  world.command(1, { kind: "service-stop", service: ledger })
  world.run(3_000)
  expect(apply(world, 1, pairs(2, []))).toContain("version 2 is active")
  world.heal()
  expect(change(world, 1, pairs(3, ["n3", "n4"], "south"))).toContain("version 3 is active")
  world.run(20_000)
  expect(world.violations).toEqual([])
  expect(world.active(ledger)).toEqual([])
})

/** Two sites of `size` nodes. */
function withKeys(size: number, version: number, keys: Plain = {}): Plain {
  const store = { ...selfLease, replicas: true, resource: [resource("store", { replica })], ...keys }
  const sites = sitesOf({ north: size, south: size })
  return { ...sites, version, witness, timings: calmRing, service: [service(ledger, store)] }
}

test.each<[number, Plain]>([
  [1, {}],
  [1, { other_sites: "in-sync" }],
  [2, {}],
  [2, { other_sites: "in-sync" }],
])("[LC8] a primary that is changed from the other site serves again: sites of %i, %j", (size, keys) => {
  const world = changeableWorld(withKeys(size, 1, keys), 1)
  const epoch = () => world.core(1).ordered.services[0]?.assignment?.epoch
  world.start()
  expect(world.runUntil(() => world.active(ledger)[0] === 1, 60_000)).toBe(true)
  world.run(5_000)
  const before = epoch()
  const next = withKeys(size, 2, { ...keys, resource: [resource("store", { replica }), resource("job")] })
  world.command(size + 1, { kind: "configure", document: documentOf(next), stopsServices: true })
  world.run(20_000)
  expect(world.core(1).config.version).toBe(2)
  expect(epoch()).not.toBe(before)
  expect(world.active(ledger)).toEqual([1])
  expect(world.violations).toEqual([])
})

test.each([1, 2])("[LC8] other_sites is switched on and off without a stop, at two sites of %i", (size) => {
  const world = changeableWorld(withKeys(size, 1), 1)
  const assignment = () => world.core(1).ordered.services[0]?.assignment
  world.start()
  expect(world.runUntil(() => setAt(world, 1).length === size && world.active(ledger)[0] === 1, 60_000)).toBe(
    true,
  )
  world.run(2_000)
  const before = assignment()
  expect(change(world, 1, withKeys(size, 2, { other_sites: "in-sync" }))).toContain("version 2 is active")
  expect(world.runUntil(() => setAt(world, size + 1).length === 2 * size, 20_000)).toBe(true)
  expect(change(world, 1, withKeys(size, 3))).toContain("version 3 is active")
  expect(world.runUntil(() => setAt(world, size + 1).length === size, 20_000)).toBe(true)
  world.run(2_000)
  expect(world.active(ledger)).toEqual([1])
  expect(assignment()?.epoch).toBe(before?.epoch)
  expect(world.violations).toEqual([])
})

test.each([
  ["in-sync", 2],
  ["in-sync", 4],
  ["follow", 4],
])("[LC8] other_sites = %s is refused until node %i is upgraded", (value, older) => {
  const world = changeableWorld(withKeys(2, 1), 1)
  const next = withKeys(2, 2, { other_sites: value })
  const { versions } = world.host(older)
  world.host(older).versions = { min: 2, max: 3 }
  world.start()
  world.run(10_000)
  expect(apply(world, 1, next)).toBe(
    `refused: upgrade the agent of n${older} first: it cannot read a file with the key other_sites`,
  )
  world.kill(older)
  world.host(older).versions = versions
  world.start(older)
  world.run(10_000)
  expect(change(world, 1, next)).toContain("version 2 is active")
})

test("[RS26] old voters come back only when no site has an outdated set that names them", () => {
  const all = ["n1", "n2", "n3", "n4"]
  const world = new World(accepted(parse(pairs(1, all, "north", "south"))), {
    seed: 1,
    readConfiguration: readDocument,
  })
  const storedAt = (id: number) => world.core(id).durable.state.inSync?.[0]
  const remove = (version: number) => {
    world.command(1, { kind: "service-stop", service: ledger })
    world.run(3_000)
    expect(change(world, 1, pairs(version, []))).toContain(`version ${version} is active`)
  }
  world.start()
  expect(
    world.runUntil(() => setAt(world, 1).length === 2 && storedAt(3)?.voters !== undefined, 60_000),
  ).toBe(true)
  remove(2)
  const outdated = storedAt(3)
  expect(change(world, 1, pairs(3, ["n1", "n2"], "north"))).toContain("version 3 is active")
  expect(world.runUntil(() => storedAt(1)?.voters === undefined, 60_000)).toBe(true)
  world.run(10_000)
  remove(4)
  world.run(2_000)
  expect(storedAt(3)).toEqual(storedAt(1))
  expect(storedAt(3)).not.toEqual(outdated)

  const north = world.core(1)
  const gate = (node: typeof north) =>
    refusalOfSites({ node, now: node.steppedAt }, node.config, { needsAllSites: true, destroyed: [] })
  const reported = { through: epoch(0), counts: false, set: outdated, primary: undefined, positions: [] }
  const sites = new Map(
    [...north.sites].map(([name, site]) => [name, { ...site, replicas: new Map([[ledger, reported]]) }]),
  )
  expect(gate({ ...north, sites })).toMatchObject({ reason: "site-behind" })
  expect(gate(north)).toBeUndefined()
  expect(world.violations).toEqual([])
})

test("[RS26] a site claims above the epoch of each set that it knows", () => {
  const world = new World(accepted(parse(pairs(1, ["n1", "n2", "n3", "n4"], "north", "south"))), { seed: 1 })
  world.start()
  expect(world.runUntil(() => setAt(world, 3).length > 0, 60_000)).toBe(true)
  const south = world.core(3)
  const inSync = south.ordered.inSync?.map((set) => ({ ...set, number: "7.0.1.1" }))
  const highest = [...south.tickets.values()].map((state) =>
    highestEpoch({ ...south, ordered: { ...south.ordered, inSync } }, state),
  )
  expect(highest).toContain(7)
})

test("[RS24] [RS27] a node of another site that is removed from the service leaves the set", () => {
  const keys = { other_sites: "in-sync" }
  const world = changeableWorld(withKeys(2, 1, keys), 1)
  world.start()
  expect(world.runUntil(() => setAt(world, 1).length === 4, 60_000)).toBe(true)
  world.command(1, { kind: "service-stop", service: ledger })
  world.run(2_000)
  const fewer = withKeys(2, 2, { ...keys, nodes: ["n1", "n2", "n3"] })
  expect(change(world, 1, fewer)).toContain("version 2 is active")
  world.run(2_000)
  world.command(1, { kind: "service-start", service: ledger })
  const isRunning = () => world.active(ledger).length === 1 && setAt(world, 1).toSorted().join() === "1,2,3"
  expect(world.runUntil(isRunning, 20_000)).toBe(true)
  const before = world.books.count(ledger)
  expect(world.runUntil(() => world.books.count(ledger) > before + 3, 5_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test.each([4, 3])("[LC8] PostgreSQL's settings change beside an agent of version %i", (max) => {
  const withSettings = (version: number, settings: Plain): Plain =>
    withKeys(2, version, { resource: [{ kind: "postgresql", name: "data", data: "/srv/data", settings }] })
  const world = changeableWorld(withSettings(1, {}), 1)
  const assignment = () => world.core(1).ordered.services[0]?.assignment
  world.host(4).versions = { min: 2, max }
  world.start()
  expect(world.runUntil(() => world.active(ledger).length === 1, 60_000)).toBe(true)
  world.run(5_000)
  const before = assignment()?.epoch
  const next = withSettings(2, { work_mem: "8MB" })
  if (max === 3) {
    expect(apply(world, 1, next)).toContain("n4 cannot change service ledger while it runs")
    world.command(1, { kind: "service-stop", service: ledger })
    world.run(5_000)
  }
  expect(change(world, 1, next)).toContain("version 2 is active")
  world.run(2_000)
  expect(assignment()?.epoch).toBe(max === 3 ? undefined : before)
  expect(world.violations).toEqual([])
})
