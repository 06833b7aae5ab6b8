/** [LC8] Services are added, removed and changed while agents run. */
import { describe, expect, test } from "vitest"
import type { Patch } from "../../../node-agent/build.ts"
import { unprovedStops } from "../../../node-agent/control/status/unproved-stops.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import {
  accepted,
  type Plain,
  parse,
  resource,
  service,
  sitesOf,
  twoSites,
  witness,
} from "../../support/config-builder.ts"
import { apply, calmCluster, change, versions } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import { readDocument } from "../faults/documents.ts"
import * as worlds from "../world/world.ts"

type Worlds = Pick<typeof worlds, "World">
type World = InstanceType<Worlds["World"]>

const ledger = service("ledger", selfLease)
const billing = service("billing", selfLease)
/** Not recognisable as the resource of `ledger` (SPEC LC27). */
const otherProgram = [resource("other", { start: ["/usr/local/bin/ledger"] })]
const withServices = (version: number, ...services: readonly Plain[]): Plain => ({
  ...calmCluster(3, version),
  service: services,
})

function started(plain: Plain, { World }: Worlds = worlds): World {
  const world = new World(accepted(parse(plain)), { seed: 11, readConfiguration: readDocument })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
  return world
}

const ownerOf = (world: World, name: string): number => world.active(name)[0] ?? 0
const stop = (world: World, name: string) =>
  world.command(1, { kind: "service-stop", service: serviceName(name) })
const start = (world: World, name: string) =>
  world.command(1, { kind: "service-start", service: serviceName(name) })

test("a new service starts, and the one that stays is not interrupted", () => {
  const world = started(withServices(1, ledger))
  const epoch = world.epochOf(ownerOf(world, "ledger"), "ledger")
  expect(apply(world, 2, withServices(2, ledger, billing))).toContain("version 2 is active")
  expect(world.runUntil(() => world.active("billing").length === 1, 5_000)).toBe(true)
  expect(world.epochOf(ownerOf(world, "ledger"), "ledger")).toBe(epoch)
  expect(world.violations).toEqual([])
})

test("[LC8] a clone does not become a service on one node, because it runs on at a node that is away", () => {
  const clone = service("proxy", { clone: true })
  const world = started(withServices(1, ledger, clone))
  const answer = apply(world, 1, withServices(2, ledger, service("proxy", selfLease)))
  expect(answer).toContain("proxy is a clone and may not become a service on one node")
})

test("a node that was away starts the new service when it is needed", () => {
  const world = started(withServices(1, ledger))
  const away = [1, 2, 3].find((id) => id !== ownerOf(world, "ledger")) ?? 0
  const at = [1, 2, 3].find((id) => id !== away) ?? 0
  world.kill(away)
  world.run(2_000)
  expect(apply(world, at, withServices(2, ledger, billing))).toContain("active")
  world.start(away)
  world.run(5_000)
  expect(versions(world)).toEqual(["1:2", "2:2", "3:2"])
  for (const id of [1, 2, 3]) if (id !== away) world.kill(id)
  world.run(1_000)
  world.start([1, 2, 3].find((id) => id !== away) ?? 0)
  expect(world.runUntil(() => world.active("billing").length === 1, 40_000)).toBe(true)
  expect(world.violations).toEqual([])
})

describe("a service that is removed or changed", () => {
  const changed = { ...ledger, resource: [resource("other")] }

  test.each([
    ["removed", withServices(2, billing)],
    ["changed", withServices(2, changed, billing)],
  ])("%s: only after an operator has stopped it", (how, next) => {
    const world = started(withServices(1, ledger, billing))
    expect(apply(world, 1, next)).toContain("service ledger has to be stopped before")
    expect(world.active("ledger")).toHaveLength(1)
    stop(world, "ledger")
    expect(world.runUntil(() => world.active("ledger").length === 0, 5_000)).toBe(true)
    world.run(500)
    const other = world.epochOf(ownerOf(world, "billing"), "billing")
    expect(apply(world, 1, next)).toContain("version 2 is active")
    expect(world.epochOf(ownerOf(world, "billing"), "billing")).toBe(other)
    world.run(1_000)
    start(world, "ledger")
    world.run(5_000)
    expect(world.active("ledger")).toHaveLength(how === "changed" ? 1 : 0)
    expect(world.violations).toEqual([])
  })

  test("an absent node that may still run it has to be fenced first", () => {
    const world = started({ ...withServices(1, service("ledger"), billing) })
    const owner = ownerOf(world, "ledger")
    const other = [1, 2, 3].find((id) => id !== owner) ?? 0
    world.kill(owner)
    world.run(2_000)
    world.command(other, { kind: "service-stop", service: serviceName("ledger") })
    world.run(2_000)
    expect(apply(world, other, withServices(2, billing))).toContain("has to be stopped before")
  })
})

test.each([
  { what: "the other node of a pair is away", count: 2, confirmed: false, open: ["n2"] },
  { what: "it is away, and confirmed to be off", count: 2, confirmed: true, open: [] },
  { what: "one of three nodes is away", count: 3, confirmed: false, open: [] },
])(
  "[LC8] the status says before the stop whether a service can be changed: $what",
  ({ count, confirmed, open }) => {
    const of = (version: number, ...services: readonly Plain[]) => ({
      ...calmCluster(count, version),
      service: services,
    })
    const world = started(of(1, { ...service("ledger", { proof: "operator" }), nodes: ["n1", "n2"] }))
    world.command(1, { kind: "service-move", service: serviceName("ledger"), to: nodeId(1) })
    expect(world.runUntil(() => ownerOf(world, "ledger") === 1, 20_000)).toBe(true)
    // A node that has just started does not act without its peer (SPEC FQ6).
    world.run(2_000)
    world.kill(2)
    world.run(5_000)
    if (confirmed) world.command(1, { kind: "fence-confirm", node: nodeId(2) })
    world.run(1_000)
    expect(world.active("ledger")).toEqual([1])
    const unproved = unprovedStops(world.core(1))
    expect(unproved.flatMap(({ nodes }) => nodes)).toEqual(open)
    stop(world, "ledger")
    world.run(3_000)
    const answer = apply(world, 1, of(2, billing))
    expect(answer).toContain(unproved.length === 0 ? "version 2 is active" : "has to be stopped before")
  },
)

test("with several sites, its fencing method stays the same", () => {
  const two = (version: number, each: Plain): Plain => ({
    ...twoSites(),
    version,
    timings: calmRing,
    service: [each],
  })
  const world = started(two(1, ledger))
  const at = ownerOf(world, "ledger")
  world.command(at, { kind: "service-stop", service: serviceName("ledger") })
  world.run(3_000)
  const next = two(2, { ...ledger, self_lease_margin_ms: 40 })
  expect(apply(world, at, next)).toContain("the ticket, the proof or a watchdog of service ledger changes")
  const resources = { ...ledger, resource: [resource("other")] }
  expect(apply(world, at, two(2, resources))).toContain("version 2 is active")
})

test("[LC8] a site that never had the ticket does not start the service under another name", () => {
  const ticket = [
    { name: "main", sites: ["north", "south"] },
    { name: "other", sites: ["south", "north"] },
  ]
  const two = (version: number, ...services: readonly Plain[]): Plain => ({
    ...{ ...twoSites(), version, timings: calmRing, ticket, service: services },
  })
  const world = started(two(1, { ...ledger, ticket: "main" }))
  const south = world.newest.nodes.find(({ site }) => site === "south")?.id ?? 0
  world.run(5_000)
  world.command(south, { kind: "service-stop", service: serviceName("ledger") })
  world.run(2_000)
  const renamed = { ...billing, ticket: "other" }
  expect(apply(world, south, two(2, renamed))).toContain("a version in which neither service has")
  expect(apply(world, south, two(2, { ...renamed, resource: otherProgram }))).toContain("starts in its place")
  expect(apply(world, south, two(2))).toContain("version 2 is active")
})

test("[LC8] a service that another site removed has an uncertain owner when it comes back", async () => {
  // Agents of 0.4.0 let the service return with another command, without waiting for its old nodes.
  const byResourceOnly: Patch = {
    file: "node-agent/core/configuration/released.ts",
    find: "taker.service === service || ",
    replace: "",
  }
  const engine = (await importPatched("test/simulation/world/world.ts", [byResourceOnly])) as Worlds
  const plain = (version: number, ...services: readonly Plain[]): Plain => ({
    ...sitesOf({ north: 1, south: 3, west: 1 }),
    ...{ version, witness, timings: calmRing, service: services },
  })
  const operated = service("ledger", { proof: "operator" })
  const world = started(plain(1, operated), engine)
  const confirm = (at: number, ...ids: readonly number[]) => {
    for (const id of ids) world.command(at, { kind: "fence-confirm", node: nodeId(id) })
  }
  // The others miss that north removes the service, and run it.
  world.keepSettingsPerSite()
  stop(world, "ledger")
  world.run(2_000)
  for (const id of [2, 3, 4, 5]) for (const other of [1, "@witness"]) world.cut(id, other)
  expect(apply(world, 1, plain(2))).toContain("active")
  world.run(30_000)
  confirm(2, 1, 5)
  expect(world.runUntil(() => world.active("ledger").join() === "2", 30_000)).toBe(true)
  // The agent ends, and the service continues.
  world.kill(2)
  world.run(10_000)
  world.heal()
  world.run(5_000)
  expect(apply(world, 3, plain(3, operated))).toContain("n2 is offline and may still hold")
  expect(apply(world, 3, plain(3, { ...operated, resource: otherProgram }))).toContain("active")
  world.run(5_000)
  confirm(3, 1, 5)
  world.run(20_000)
  expect(world.violations).toEqual([])
  world.powerOff(2)
  confirm(3, 2)
  expect(world.runUntil(() => world.active("ledger").length === 1, 10_000)).toBe(true)
})

/** Two nodes that needed the witness for a while, so that it has a memo. */
function withMemo(...services: readonly Plain[]): World {
  const world = started({ ...calmCluster(2, 1), service: services })
  world.powerOff(2)
  world.run(15_000)
  world.start(2)
  world.run(5_000)
  return world
}

test("[VL6] [LC8] a service that was added starts after a power failure, although the memo is older", () => {
  const world = withMemo(ledger)
  expect(apply(world, 1, { ...calmCluster(2, 2), service: [ledger, billing] })).toContain("active")
  expect(world.runUntil(() => world.active("billing").length === 1, 5_000)).toBe(true)
  world.powerOff(1, 2)
  world.run(1_000)
  world.start(1)
  expect(world.runUntil(() => world.active("billing").join() === "1", 60_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[R13] [LC8] a node leaves immediately, although the memo has a service that was removed since", () => {
  const world = withMemo(ledger, billing)
  stop(world, "billing")
  world.run(2_000)
  expect(apply(world, 1, { ...calmCluster(2, 2), service: [ledger] })).toContain("active")
  world.powerOff(1, 2)
  world.run(1_000)
  world.start(1)
  expect(world.runUntil(() => world.active("ledger").join() === "1", 60_000)).toBe(true)
  world.run(5_000)
  world.event(nodeId(1), { kind: "stop-requested" })
  expect(world.runUntil(() => world.host(1).node === undefined, 5_000)).toBe(true)
})

test("[LC8] a service that no node runs is removed after a node was away", () => {
  const world = started({ ...calmCluster(2, 1), service: [ledger, billing] })
  stop(world, "billing")
  world.run(2_000)
  world.powerOff(2)
  world.run(15_000)
  expect(apply(world, 1, { ...calmCluster(2, 2), service: [ledger] })).toContain("has to be stopped before")
  world.start(2)
  world.run(5_000)
  expect(apply(world, 1, { ...calmCluster(2, 2), service: [ledger] })).toContain("active")
})

test("[LC8] [S5] a service goes to another node once an operator has confirmed that its only one is off", () => {
  const only = (name: string) => service("billing", { ...selfLease, nodes: [name] })
  const world = started({ ...calmCluster(2, 1), service: [ledger, only("n2")] })
  expect(world.runUntil(() => world.active("billing").join() === "2", 10_000)).toBe(true)
  world.powerOff(2)
  world.run(15_000)
  stop(world, "billing")
  world.run(1_000)
  const next = { ...calmCluster(2, 2), service: [ledger, only("n1")] }
  expect(apply(world, 1, next)).toContain("has to be stopped before")
  world.command(1, { kind: "fence-confirm", node: nodeId(2) })
  world.run(100)
  expect(apply(world, 1, next)).toContain("active")
  world.run(1_000)
  start(world, "billing")
  expect(world.runUntil(() => world.active("billing").join() === "1", 10_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[LC8] [S5] or once an operator has confirmed that the node that is away is off", () => {
  const world = started({ ...calmCluster(2, 1), service: [ledger, billing] })
  stop(world, "billing")
  world.powerOff(2)
  world.run(15_000)
  world.command(1, { kind: "fence-confirm", node: nodeId(2) })
  world.run(100)
  expect(apply(world, 1, { ...calmCluster(2, 2), service: [ledger] })).toContain("active")
  expect(world.violations).toEqual([])
})

/** A service with a margin that is removed and comes back with another one, at a site of one node, three and one. */
const withMargin = (version: number, ...margins: readonly number[]): Plain => ({
  ...sitesOf({ north: 1, south: 3, west: 1 }),
  ...{ version, witness, timings: calmRing },
  service: margins.map((self_lease_margin_ms) => service("ledger", { ...selfLease, self_lease_margin_ms })),
})

function stoppedAtNorth(engine?: Worlds): World {
  const world = started(withMargin(1, 30_000), engine)
  world.keepSettingsPerSite()
  expect(world.active("ledger")).toEqual([1])
  world.run(3_000)
  stop(world, "ledger")
  world.run(2_000)
  return world
}

/** South misses the removal and runs the service. Its agent dies, and the other nodes there apply the removal. */
function shortenedAway(engine?: Worlds): readonly string[] {
  const world = stoppedAtNorth(engine)
  for (const id of [2, 3, 4, 5]) for (const other of [1, "@witness"]) world.cut(id, other)
  expect(apply(world, 1, withMargin(2))).toContain("active")
  expect(world.runUntil(() => world.active("ledger").join() === "2", 60_000)).toBe(true)
  world.run(2_000)
  world.kill(2)
  world.heal()
  world.run(1_000)
  const answer = change(world, 1, {
    ...withMargin(3),
    service: [{ ...ledger, self_lease_margin_ms: 20, resource: otherProgram }],
  })
  world.run(30_000)
  return [answer, ...world.violations]
}

test("[LC8] a service does not come back with a shorter margin while a node is away that may still run it", async () => {
  expect(shortenedAway()).toEqual([
    expect.stringContaining("n2 is offline and may still run the old definition of service ledger"),
  ])
  const anyNode: Patch = {
    file: "node-agent/core/configuration/preconditions.ts",
    find: "refusalOfOldOwners(node, next, destroyed) ??",
    replace: "",
  }
  const broken = (await importPatched("test/simulation/world/world.ts", [anyNode])) as Worlds
  expect(shortenedAway(broken).join()).toContain("I1")
})

test("[LC8] it does if all sites heard of its removal in time, whatever node is away", () => {
  const world = stoppedAtNorth()
  world.powerOff(4)
  world.run(2_000)
  expect(apply(world, 1, withMargin(2))).toContain("active")
  expect(change(world, 1, withMargin(3, 20))).toContain("version 3 is active")
  expect(world.runUntil(() => world.active("ledger").length === 1, 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})
