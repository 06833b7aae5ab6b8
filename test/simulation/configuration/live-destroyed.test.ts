/** [LC21] A site is destroyed, and the cluster continues without it, while the agents of the others run. */
import { expect, test } from "vitest"
import type { Patch } from "../../../node-agent/build.ts"
import { type SiteId, siteId, ticketName } from "../../../protocol/units.ts"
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
import { selfLease } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import { documentOf, readDocument } from "../faults/documents.ts"
import type * as worlds from "../world/world.ts"
import { World } from "../world/world.ts"

type Worlds = Pick<typeof worlds, "World">

const west: readonly SiteId[] = [siteId("west")]

/** Sites with the given sizes, and a service that may run on the nodes of north and south, and of west if it is there. */
const cluster = (version: number, sites: Readonly<Record<string, number>>, more: Plain = {}): Plain => ({
  ...sitesOf(sites),
  version,
  witness,
  service: [service("ledger", selfLease)],
  timings: calmRing,
  ...more,
})

const whole = { north: 1, south: 1, west: 2 }
const rest = { north: 1, south: 1 }

function started(plain: Plain, { World: Engine }: Worlds = { World }, seed = 5): World {
  const world = new Engine(accepted(parse(plain)), { seed, readConfiguration: readDocument })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 60_000)).toBe(true)
  world.run(5000)
  return world
}

/** As `config apply` does it, which waits until the site is silent. */
function apply(world: World, at: number, plain: Plain, destroyed: readonly SiteId[] = []): string {
  for (let count = 0; ; count++) {
    const request = world.command(at, { kind: "configure", document: documentOf(plain), destroyed })
    const answer = () => world.answers.find((each) => each.request === request)?.result
    world.runUntil(() => answer() !== undefined, 60_000)
    const message = answer()?.message ?? ""
    if (count === 20 || !/was reachable a moment ago|has no quorum|no majority of site/.test(message))
      return message
    world.run(500)
  }
}

test("[LC21] three sites become two, the service stays, and the others survive the loss of one more", () => {
  const world = started(cluster(1, whole))
  const epoch = world.epochOf(1, "ledger")
  expect(apply(world, 1, cluster(2, rest), west)).toContain("was reachable a moment ago")
  world.powerOff(3, 4)
  expect(apply(world, 1, cluster(2, rest))).toContain("the sites of ticket main change")
  expect(apply(world, 1, cluster(2, rest), west)).toContain("version 2 is active")
  expect(world.epochOf(1, "ledger")).toBe(epoch)
  world.run(10_000)
  world.powerOff(1)
  expect(world.runUntil(() => world.active("ledger").join() === "2", 60_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[LC21] of two sites without a witness, the other one gets the ticket and the service", () => {
  const ticket = [{ name: "main", sites: ["north", "south"] }]
  const world = started({
    ...sitesOf({ north: 1, south: 1 }),
    version: 1,
    ticket,
    service: [service("ledger")],
  })
  world.powerOff(1)
  world.run(30_000)
  expect(world.active("ledger")).toEqual([])
  const alone: Plain = {
    ...sitesOf({ south: 1 }),
    version: 2,
    node: [siteNode(2, "south")],
    service: [service("ledger")],
  }
  expect(apply(world, 2, alone, [siteId("north")])).toContain("version 2 is active")
  expect(world.runUntil(() => world.active("ledger").join() === "2", 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[LC21] a service that only the destroyed site had comes back at another one", () => {
  const local = (version: number, sites: Readonly<Record<string, number>>, more: Plain): Plain =>
    cluster(version, sites, { ticket: [{ name: "main", sites: ["north", "south"] }], ...more })
  const own = (site: string, node: string): Plain => ({
    ticket: [
      { name: "main", sites: ["north", "south"] },
      { name: "local", sites: [site] },
    ],
    service: [
      service("ledger", selfLease),
      service("pumps", { ...selfLease, ticket: "local", nodes: [node] }),
    ],
  })
  const world = started(local(1, whole, own("west", "n3")))
  expect(world.active("pumps")).toEqual([3])
  world.powerOff(3, 4)
  world.run(6000)
  const without = local(2, whole, { service: [service("ledger", selfLease)] })
  expect(apply(world, 1, without, west)).toContain("version 2 is active")
  expect(apply(world, 1, local(3, rest, own("north", "n1")), west)).toContain("version 3 is active")
  expect(world.runUntil(() => world.active("pumps").join() === "1", 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})

const pair = { north: 1, south: 1 }
/** Only this site is left of the two. */
const alone = (id: number, site: string): Plain =>
  cluster(2, { [site]: 1 }, { node: [siteNode(id, site)], service: [service("ledger", selfLease)] })

test("[LC21] the site that is left may lose its witness immediately", () => {
  const world = started(cluster(1, pair))
  world.powerOff(2)
  const next = { ...alone(1, "north"), witness: undefined }
  expect(apply(world, 1, next, [siteId("south")])).toContain("version 2 is active")
  world.run(20_000)
  expect(world.active("ledger")).toEqual([1])
  expect(world.violations).toEqual([])
})

test("[LC21] an order to move a ticket to a site ends with that site", () => {
  const world = started(cluster(1, pair))
  world.services.stopFailing.add("1:ledger")
  world.command(1, { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") })
  world.run(100)
  world.powerOff(2)
  expect(apply(world, 1, alone(1, "north"), [siteId("south")])).toContain("version 2 is active")
  world.services.stopFailing.clear()
  expect(world.runUntil(() => world.active("ledger").join() === "1", 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})

/** Only the way from the second site to the first one is cut, which has the ticket. The others hear both. */
function calledDestroyed(sites: Readonly<Record<string, number>>, engine?: Worlds): readonly string[] {
  const world = started(cluster(1, sites), engine)
  world.cut(1, 2)
  const left = Object.keys(sites).slice(1)
  const next = cluster(2, sites, {
    site: left.map((name) => ({ name })),
    node: left.map((name, index) => siteNode(index + 2, name)),
  })
  const answer = apply(world, 2, next, [siteId("north")])
  world.run(5_000)
  return [answer, ...world.violations]
}

test.each([
  { sites: pair, voter: "isRenewedAtWitness(node, name, destroyed, now)" },
  { sites: { ...pair, west: 1 }, voter: "isSiteBound(node, name, destroyed, now)" },
])("[LC21] a site that still gets a vote is not destroyed: $sites", async ({ sites, voter }) => {
  expect(calledDestroyed(sites)).toEqual([expect.stringContaining("still renews ticket main")])
  const withoutVoter = { file: "node-agent/core/configuration/destroyed.ts", find: voter, replace: "false" }
  const broken = (await importPatched("test/simulation/world/world.ts", [withoutVoter])) as Worlds
  expect(calledDestroyed(sites, broken).join()).toContain("I1")
})

test("[LC21] the agents of a destroyed site need not be upgraded first", () => {
  const world = started(cluster(1, whole))
  world.powerOff(3)
  world.host(3).versions = { min: 1, max: 2 }
  world.start(3)
  world.run(5_000)
  world.powerOff(3, 4)
  expect(apply(world, 1, cluster(2, rest), west)).toContain("version 2 is active")
})

/**
 * North holds the ticket by its own vote and that of west, which is then destroyed. South has no quorum, and so
 * no vote, while it hears north for a moment. Then it has quorum again, and orders the change.
 */
function heldByDestroyed(engine?: Worlds): readonly string[] {
  const timings = { ...calmRing, mandate_ttl_ms: 60_000, wan_silent_ms: 15_000 }
  const world = started(cluster(1, { north: 1, south: 2, west: 1 }, { timings }), engine)
  expect(world.active("ledger")).toEqual([1])
  world.powerOff(3)
  world.cut(1, 2)
  world.run(65_000)
  world.cut(2, "@witness")
  world.powerOff(4)
  world.run(16_000)
  const join = (a: number, b: number | string) =>
    [`${a}>${b}`, `${b}>${a}`].map((way) => world.cuts.delete(way))
  join(1, 2)
  expect(world.runUntil(() => world.core(2).sites.get(siteId("north"))?.silent === false, 5000)).toBe(true)
  world.cut(1, 2)
  world.cut(1, "@witness")
  join(2, "@witness")
  world.run(3000)
  const next = cluster(2, { north: 1, south: 2 }, { timings })
  world.command(2, { kind: "configure", document: documentOf(next), destroyed: west })
  world.run(70_000)
  return [...world.answers.map(({ result }) => result.message), ...world.violations]
}

const atOnce: Patch = {
  file: "node-agent/core/configuration/destroyed.ts",
  find: "destroyed.length === 0 ? confirmed :",
  replace: "destroyed.length >= 0 ? confirmed :",
}

test("[LC21] the votes of a destroyed site end before the others count without it, or two sites would act", async () => {
  expect(heldByDestroyed()).toEqual([expect.stringContaining("no majority of site north")])
  const broken = (await importPatched("test/simulation/world/world.ts", [atOnce])) as Worlds
  expect(heldByDestroyed(broken).join()).toContain("I1")
})
