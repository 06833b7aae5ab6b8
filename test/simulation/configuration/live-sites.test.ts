/**
 * [LC14] [LC18] [LC19] Clusters of several sites get or lose tickets, sites and their witness, while agents
 * run.
 */
import { describe, expect, test } from "vitest"
import type { Patch } from "../../../node-agent/build.ts"
import { serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import {
  accepted,
  type Plain,
  parse,
  service,
  siteNode,
  sitesOf,
  witness,
} from "../../support/config-builder.ts"
import { apply, change, install, versions } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import { documentOf, readDocument } from "../faults/documents.ts"
import type * as worlds from "../world/world.ts"
import { World } from "../world/world.ts"

type Worlds = Pick<typeof worlds, "World">

const ledger = service("ledger", selfLease)
const all = ["north", "south", "west"]
const ticket = (name: string, ...sites: readonly string[]): Plain => ({ name, sites })

/** One node at each site, and a ticket that all sites may hold, by default. */
const three = (version: number, more: Plain = {}): Plain => ({
  ...sitesOf({ north: 1, south: 1, west: 1 }),
  version,
  witness,
  ticket: [ticket("main", ...all)],
  service: [ledger],
  timings: calmRing,
  ...more,
})

/** The same without the ticket and its service. */
const parked = (version: number, more: Plain = {}): Plain =>
  three(version, { ticket: [ticket("changing", ...all)], service: [], ...more })

function started(plain: Plain, { World: Engine }: Worlds = { World }): World {
  const world = new Engine(accepted(parse(plain)), { seed: 5, readConfiguration: readDocument })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 60_000)).toBe(true)
  world.run(5000)
  return world
}

const ownerOf = (world: World, name = "ledger") => world.active(name)[0] ?? 0
const epochOf = (world: World) => world.epochOf(ownerOf(world), "ledger")

function stop(world: World): number {
  const owner = ownerOf(world)
  world.command(owner, { kind: "service-stop", service: serviceName("ledger") })
  expect(world.runUntil(() => world.active("ledger").length === 0, 10_000)).toBe(true)
  world.run(2000)
  return owner
}

const allHave = (world: World, version: number) => () =>
  versions(world).every((each) => each.endsWith(`:${version}`))

describe("[LC18] tickets", () => {
  test("are added with their services, and no other service notices", () => {
    const world = started(three(1))
    const epoch = epochOf(world)
    const both = three(2, {
      ticket: [ticket("main", ...all), ticket("pumps", "west", "south")],
      service: [ledger, service("pumps", { ...selfLease, ticket: "pumps", nodes: ["n3", "n2"] })],
    })
    expect(change(world, 1, both)).toContain("version 2 is active")
    expect(world.runUntil(() => world.active("pumps").length === 1, 60_000)).toBe(true)
    expect(epochOf(world)).toBe(epoch)
    expect(world.violations).toEqual([])
  })

  test("get other sites in two steps, and the service continues above its old epochs", () => {
    const world = started(three(1))
    const others = (version: number) =>
      three(version, {
        ticket: [ticket("main", "west", "south")],
        service: [service("ledger", { ...selfLease, nodes: ["n3", "n2"] })],
      })
    expect(apply(world, 1, others(2))).toContain("[LC18]")
    const at = stop(world)
    expect(change(world, at, parked(2))).toContain("version 2 is active")
    expect(change(world, at, others(3))).toContain("version 3 is active")
    expect(world.runUntil(() => world.active("ledger").length === 1, 60_000)).toBe(true)
    expect([2, 3]).toContain(ownerOf(world))
    expect(world.violations).toEqual([])
  })
})

/** Two sites miss that north removed the ticket, and run its service. North then adds it for itself. */
function partedTicket(engine?: Worlds): readonly string[] {
  const world = started(three(1), engine)
  world.keepSettingsPerSite()
  const at = stop(world)
  const others = [1, 2, 3].filter((id) => id !== at)
  for (const id of others) {
    world.cut(at, id)
    world.cut(id, "@witness")
  }
  apply(world, at, parked(2))
  world.runUntil(() => world.active("ledger").length === 1, 60_000)
  const home = world.host(at).site
  const own = three(3, {
    ticket: [ticket("main", home)],
    service: [service("ledger", { ...selfLease, nodes: [`n${at}`] })],
  })
  change(world, at, own)
  world.run(10_000)
  return world.violations
}

const anyTime: Patch = {
  file: "node-agent/core/configuration/other-sites.ts",
  find: "if (!needsAllSites) return undefined",
  replace: "if (needsAllSites !== undefined) return undefined",
}

test("[LC18] a ticket is added only when no site knows an old one, or two sites would act", async () => {
  expect(partedTicket()).toEqual([])
  const broken = (await importPatched("test/simulation/world/world.ts", [anyTime])) as Worlds
  expect(partedTicket(broken)).not.toEqual([])
})

/** Two sites miss that the service was removed, and that it came back by other terms. */
function cameBack(more: Plain, engine?: Worlds): readonly string[] {
  const world = started(three(1), engine)
  world.keepSettingsPerSite()
  const at = stop(world)
  for (const id of [1, 2, 3].filter((each) => each !== at)) {
    world.cut(at, id)
    world.cut(id, "@witness")
  }
  expect(apply(world, at, three(2, { service: [] }))).toContain("version 2 is active")
  const answer = change(world, at, three(3, { service: [service("ledger", more)] }))
  world.run(2000)
  // The agent exits. Its services keep running, unless they fence themselves.
  world.kill(at)
  world.run(40_000)
  return [answer, ...world.violations]
}

const byAnyTerms: Patch = {
  file: "node-agent/core/configuration/preconditions.ts",
  find: "change.needsAllSites || bringsBackOtherwise(node, next)",
  replace: "change.needsAllSites",
}

test("[LC8] a service comes back with another fencing method only when no site takes it over with the old one", async () => {
  const operated = { proof: "operator" }
  expect(cameBack(operated)).toEqual([expect.stringContaining("no majority of site")])
  expect(cameBack(selfLease)).toEqual(["done: configuration version 3 is active"])
  const broken = (await importPatched("test/simulation/world/world.ts", [byAnyTerms])) as Worlds
  expect(cameBack(operated, broken).join()).toContain("I1")
})

/** The ticket of the service becomes that of one site. Its activations still name the epochs of the ticket. */
function keptByOneSite(engine?: Worlds): readonly string[] {
  const world = started(three(1), engine)
  world.keepSettingsPerSite()
  const at = stop(world)
  change(world, at, parked(2))
  const other = at === 1 ? 2 : 1
  const alone = three(3, {
    ticket: [ticket("main", world.host(other).site)],
    service: [service("ledger", { ...selfLease, nodes: [`n${other}`] })],
  })
  change(world, at, alone)
  expect(world.runUntil(() => world.active("ledger").join() === `${other}`, 60_000)).toBe(true)
  return world.violations
}

const fromZero: Patch = {
  file: "node-agent/core/coordinator.ts",
  find: "? ticket.epoch : ticket.knownEpoch",
  replace: "? ticket.epoch : epoch(0)",
}

test("[LC18] a ticket that comes back continues above its old epochs", async () => {
  expect(keptByOneSite()).toEqual([])
  const broken = (await importPatched("test/simulation/world/world.ts", [fromZero])) as Worlds
  expect(keptByOneSite(broken).join()).toContain("I3")
})

test("[LC18] a site that gets a ticket alone continues above the epochs that it missed", () => {
  const aux = ticket("aux", ...all)
  const world = started(three(1, { ticket: [ticket("main", ...all), aux] }))
  for (const other of [1, 2, "@witness"]) world.cut(3, other)
  for (const [to, owner] of [
    ["south", 2],
    ["north", 1],
  ] as const) {
    world.command(ownerOf(world), { kind: "ticket-move", ticket: ticketName("main"), to: siteId(to) })
    expect(world.runUntil(() => ownerOf(world) === owner, 30_000)).toBe(true)
  }
  expect(change(world, stop(world), three(2, { ticket: [aux], service: [] }))).toContain("active")
  world.heal()
  const west = {
    ticket: [ticket("main", "west"), aux],
    service: [service("ledger", { ...selfLease, nodes: ["n3"] })],
  }
  expect(change(world, 1, three(3, west))).toContain("version 3 is active")
  expect(world.runUntil(() => ownerOf(world) === 3, 60_000)).toBe(true)
  expect(world.violations).toEqual([])
})

describe("[LC19] sites", () => {
  test("are added with their first node, and removed with their last", () => {
    const world = started(three(1))
    const epoch = epochOf(world)
    const plain = (version: number): Plain => {
      const { site, node, ...rest } = three(version)
      return {
        ...rest,
        site: [...(site as Plain[]), { name: "east" }],
        node: [...(node as Plain[]), siteNode(4, "east")],
        service: [service("ledger", { ...selfLease, nodes: ["n1", "n2", "n3"] })],
      }
    }
    expect(change(world, 1, plain(2))).toContain("version 2 is active")
    install(world, plain(2), 4)
    world.start(4)
    expect(world.runUntil(() => allHave(world, 2)() && world.host(4).node?.view !== undefined, 20_000)).toBe(
      true,
    )
    world.run(10_000)
    world.kill(4)
    expect(change(world, 1, three(3))).toContain("version 3 is active")
    expect(epochOf(world)).toBe(epoch)
    expect(world.violations).toEqual([])
  })
})

test("[LC19] a site goes with all its nodes, whose agents exit", () => {
  const { site, node, ...rest } = three(1)
  const east = [siteNode(4, "east"), siteNode(5, "east")]
  const world = started({
    ...rest,
    site: [...(site as Plain[]), { name: "east" }],
    node: [...(node as Plain[]), ...east],
    service: [service("ledger", { ...selfLease, nodes: ["n1", "n2", "n3"] })],
  })
  const epoch = epochOf(world)
  expect(change(world, 1, three(2))).toContain("version 2 is active")
  const haveEnded = () => [4, 5].every((id) => world.host(id).node === undefined)
  expect(world.runUntil(haveEnded, 20_000)).toBe(true)
  expect(epochOf(world)).toBe(epoch)
  expect(world.violations).toEqual([])
})

describe("[LC14] the witness of several sites", () => {
  const pairs = (version: number, more: Plain): Plain => ({
    ...sitesOf({ north: 2, south: 2 }),
    version,
    service: [ledger],
    timings: calmRing,
    ...more,
  })
  const odd = [1, 2, 3, 4].map((id) => ({
    ...siteNode(id, id < 3 ? "north" : "south"),
    votes: id % 2 === 1 ? 2 : 1,
  }))
  const breaking = {
    site: [
      { name: "north", tie_breaker: "n1" },
      { name: "south", tie_breaker: "n3" },
    ],
  }

  test("joins two sites, which then survive the loss of one", () => {
    const world = started(pairs(1, breaking))
    const epoch = epochOf(world)
    expect(change(world, 1, pairs(2, { witness }))).toContain("version 2 is active")
    world.witness.register(accepted(parse(pairs(2, { witness }))))
    expect(world.runUntil(allHave(world, 2), 20_000)).toBe(true)
    world.run(20_000)
    expect(epochOf(world)).toBe(epoch)
    const home = world.host(ownerOf(world)).site
    for (const host of world.hosts.values()) if (host.site === home) world.powerOff(host.id)
    expect(world.runUntil(() => world.active("ledger").length === 1, 60_000)).toBe(true)
    expect(world.violations).toEqual([])
  })

  test("waits while a site would have no majority by the new votes, and would get no ticket any more", () => {
    const world = started(pairs(1, breaking))
    world.powerOff(4)
    world.run(10_000)
    expect(change(world, 1, pairs(2, { witness }))).toContain("site south would have no majority")
    world.start(4)
    world.run(10_000)
    expect(change(world, 1, pairs(2, { witness }))).toContain("version 2 is active")
  })

  test("joins while a node of another site goes only if that site orders the change", () => {
    const operated = (...nodes: readonly string[]): Plain => ({
      ticket: [ticket("main", "north", "south")],
      service: [service("ledger", { proof: "operator", nodes })],
    })
    const world = started(pairs(1, { ...breaking, ...operated("n1", "n4", "n3") }))
    world.command(1, { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") })
    expect(world.runUntil(() => ownerOf(world) === 4, 60_000)).toBe(true)
    world.run(5000)
    // The agent ends, and the service continues.
    world.kill(4)
    world.run(10_000)
    const node = [siteNode(1, "north"), siteNode(2, "north"), siteNode(3, "south")]
    const next = pairs(2, { witness, node, ...operated("n1", "n3") })
    expect(apply(world, 1, next)).toContain(
      "this changes votes or links of site south: apply it on a node there",
    )
    expect(apply(world, 3, next)).toContain("not confirmed stopped on n4")
    world.run(20_000)
    expect(world.violations).toEqual([])
  })

  test("leaves two sites that have odd numbers of votes", () => {
    const world = started(pairs(1, { witness, node: odd }))
    const epoch = epochOf(world)
    expect(change(world, 1, pairs(2, { node: odd }))).toContain("version 2 is active")
    expect(world.runUntil(allHave(world, 2), 20_000)).toBe(true)
    world.witnessUp = false
    world.run(30_000)
    expect(epochOf(world)).toBe(epoch)
    expect(world.violations).toEqual([])
  })

  test("does not leave sites that need its vote, and the refusal names the steps", () => {
    const world = started(pairs(1, { witness }))
    expect(apply(world, 1, pairs(2, breaking))).toMatch(
      /first give each of these sites an odd number of votes/,
    )
  })

  const atAnyTime: Patch = {
    file: "protocol/configuration/change/change.ts",
    find: "if (from.sites.length === 1 || depending.length === 0) return []",
    replace: "if (depending.length >= 0) return []",
  }
  const oneSiteAtATime: Patch = {
    file: "protocol/configuration/change/change.ts",
    find: "...(ordering.length > 1",
    replace: "...(ordering.length > 9",
  }

  /** The nodes of south lose each other. One has the vote of the witness, and the other breaks ties without it. */
  const partedBy = (engine?: Worlds): boolean =>
    [3, 4].some((breaker) => {
      const world = started(pairs(1, { witness }), engine)
      world.cut(breaker, "@witness")
      world.cut(3, 4)
      world.run(8000)
      const without = [
        { name: "north", tie_breaker: "n1" },
        { name: "south", tie_breaker: `n${breaker}` },
      ]
      world.command(1, { kind: "configure", document: documentOf(pairs(2, { site: without })) })
      world.run(10_000)
      return world.violations.length > 0
    })

  test("would leave two nodes of a site acting at once if it left while it has a vote there", async () => {
    expect(partedBy()).toBe(false)
    const patches = [atAnyTime, oneSiteAtATime]
    const broken = (await importPatched("test/simulation/world/world.ts", patches)) as Worlds
    expect(partedBy(broken)).toBe(true)
  })
})

test("[LC8] a site that never ran a service does not remove its owner from its nodes", () => {
  const world = started(three(1))
  const owner = ownerOf(world)
  const others = [1, 2, 3].filter((id) => id !== owner)
  const without = three(2, {
    service: [service("ledger", { ...selfLease, nodes: others.map((id) => `n${id}`) })],
  })
  const [other = 0] = others
  world.keepSettingsPerSite()
  world.command(other, { kind: "service-stop", service: serviceName("ledger") })
  world.run(2000)
  expect(apply(world, other, without)).toContain(`may run on n${owner}`)
  expect(change(world, stop(world), without)).toContain("version 2 is active")
  expect(world.violations).toEqual([])
})
