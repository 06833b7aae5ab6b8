/** [LC22] A change that one site makes leaves the ring of another site intact, and its services running. */
import { describe, expect, test } from "vitest"
import { accepted, type Plain, parse, service, sitesOf, witness } from "../../support/config-builder.ts"
import { change, versions } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { readDocument } from "../faults/documents.ts"
import { World } from "../world/world.ts"

const tickets = ["north", "south"].map((name) => ({ name, sites: [name] }))

/** The service `ledger` runs at south. Each version has one more at north. */
function cluster(south: number, version: number, more: Plain = {}): Plain {
  const plain = sitesOf({ north: 2, south })
  const at = (site: string): Plain => ({
    ...selfLease,
    ticket: site,
    nodes: (plain.node as readonly Plain[]).flatMap((node) => (node.site === site ? [node.name] : [])),
  })
  const added = Array.from({ length: version }, (_, index) => service(`added${index}`, at("north")))
  return {
    ...plain,
    witness,
    version,
    ticket: tickets,
    service: [service("ledger", at("south")), ...added],
    ...more,
  }
}

function started(plain: Plain, seed: number, diskDelay = 3): World {
  const world = new World(accepted(parse(plain)), { seed, diskDelay, readConfiguration: readDocument })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 30_000)).toBe(true)
  world.run(2_000 + 137 * seed)
  return world
}

function expectUndisturbed(world: World, next: Plain, act: () => void = () => undefined): void {
  const [owner = 0] = world.active("ledger")
  const epoch = world.epochOf(owner, "ledger")
  const from = world.log.length
  expect(change(world, 1, next)).toContain("is active")
  act()
  world.run(4_000)
  expect(versions(world)).toEqual([...world.hosts.keys()].map((id) => `${id}:${next.version}`))
  expect(world.log.slice(from).filter(({ event }) => event === "node-down")).toEqual([])
  expect(world.epochOf(owner, "ledger")).toBe(epoch)
  expect(world.violations).toEqual([])
}

describe("[LC22] a change at north keeps all nodes of south in their ring", () => {
  test.each([2, 3, 5])("of %i nodes", (south) => {
    const world = started(cluster(south, 1), south)
    for (const version of [2, 3]) expectUndisturbed(world, cluster(south, version))
  })

  test("with disks that take longer than nodes wait for each other", () => {
    expectUndisturbed(started(cluster(2, 1), 1, 110), cluster(2, 2))
  })

  test("if south hears of it only from the witness", () => {
    const world = started(cluster(2, 1), 1)
    for (const north of [1, 2]) for (const south of [3, 4]) world.cut(north, south)
    world.run(40_000)
    expectUndisturbed(world, cluster(2, 2), () => world.run(40_000))
  })

  test("if the file is long", () => {
    const long = cluster(3, 2)
    const environment = Object.fromEntries(Array.from({ length: 30 }, (_, n) => [`V${n}`, "x".repeat(900)]))
    const services = (long.service as readonly Plain[]).map((each, index) =>
      index < 2
        ? each
        : { ...each, resource: (each.resource as readonly Plain[]).map((one) => ({ ...one, environment })) },
    )
    expectUndisturbed(started(cluster(3, 1), 1), { ...long, service: services })
  })

  test("if the copy for a member is lost", () => {
    const world = started(cluster(2, 1), 1)
    expectUndisturbed(world, cluster(2, 2), () => {
      const isAdopting = () => [3, 4].some((id) => world.core(id).configuration.adopting !== undefined)
      expect(world.runUntil(isAdopting, 5_000)).toBe(true)
      world.cut(3, 4)
      world.run(1)
      world.heal()
    })
  })
})
