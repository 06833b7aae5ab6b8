/** Which replicas join the in-sync set and stay in it (SPEC RS10, RS39, RS40). */
import { expect, test } from "vitest"
import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { millis, nodeId } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { World } from "../world/world.ts"
import { replicated } from "./chaos.ts"
import { isActive, ledger, setAt, settled } from "./setup.ts"

const pairs = ["1x2", "2x1"] as const

function inSync(layout: "1x2" | "1x3" | "2x1", keys: Partial<ServiceConfig> = {}): World {
  const config = replicated(calmConfigOf(layout))
  const sites = layout === "2x1" && ({ otherSites: "in-sync" } as const)
  const services = config.services.map((each) => ({ ...each, ...sites, ...keys }))
  const world = new World({ ...config, services }, { seed: 1 })
  world.start()
  return settled(world, () => setAt(world, 1).length === 2, 2_000)
}

const leaves = (world: World, within: number) => world.runUntil(() => !setAt(world, 1).includes(2), within)
const joins = (world: World, within: number) => world.runUntil(() => setAt(world, 1).includes(2), within)

function expectTakeover(world: World, id: number): void {
  expect(world.runUntil(() => isActive(world, id), 120_000)).toBe(true)
  expect(world.violations).toEqual([])
}

/** The primary writes at once what node 2 needs 20 s to receive. */
function runBatch(world: World): void {
  world.replicas.instance(nodeId(2), ledger).speed = 2
  for (let count = 0; count < 2_000; count++) world.replicas.instance(nodeId(1), ledger).write()
}

test.each(pairs)("[RS10] a replica that is behind a batch job takes over: %s", (layout) => {
  const world = inSync(layout)
  runBatch(world)
  expect(leaves(world, 12_000)).toBe(false)
  world.powerOff(1)
  expectTakeover(world, 2)
})

test("[RS10] a replica leaves after max_lag_ms, and joins only when it has caught up", () => {
  const world = inSync("1x2", { maxLag: millis(4_000) })
  runBatch(world)
  expect([leaves(world, 3_500), leaves(world, 1_500)]).toEqual([false, true])
  expect([joins(world, 30_000), joins(world, 10_000)]).toEqual([false, true])
})

test("[RS10] a replica that stands still during a batch job leaves after patience_ms", () => {
  const world = inSync("1x2")
  runBatch(world)
  world.run(3_000)
  world.replicas.cuts.add("1>2")
  expect(leaves(world, 2_000)).toBe(true)
})

test("[RS10] another site stays in sync while TCP recovers from an outage of 2 s", () => {
  const world = inSync("2x1")
  world.replicas.cuts.add("1>2")
  world.cut(1, 2)
  world.after(2_000, () => world.heal())
  expect([leaves(world, 4_400), leaves(world, 1_500)]).toEqual([false, true])
})

test.each(pairs)("[RS10] a replica rejoins at once, unless it is flapping: %s", (layout) => {
  const world = inSync(layout)
  const isBackAtOnce = (): boolean => {
    world.replicas.cuts.add("1>2")
    expect(leaves(world, 7_000)).toBe(true)
    world.replicas.cuts.clear()
    return joins(world, 2_000)
  }
  expect([isBackAtOnce(), isBackAtOnce(), joins(world, 6_000)]).toEqual([true, false, true])
})

test.each(pairs)("[RS39] a replica that streams is in sync only on its own word: %s", (layout) => {
  const world = inSync(layout)
  const { epoch } = world.replicas.instance(nodeId(1), ledger)
  const say = (epoch: string, isPromotable: boolean): void => {
    const told = { kind: "standing", standing: { epoch, isPromotable } } as const
    world.event(nodeId(2), { kind: "replica-told", service: ledger, told })
  }
  // A new order would make the simulated replica report again.
  const carryOut = world.replicas.carryOut.bind(world.replicas)
  world.replicas.carryOut = (host, effect) => void (host.id === 1 && carryOut(host, effect))
  say(epoch, false)
  expect(leaves(world, 2_000)).toBe(true)
  say("0.0.0.1", true)
  expect(joins(world, 8_000)).toBe(false)
  say(epoch, true)
  expect(joins(world, 2_000)).toBe(true)
})

test.each([
  ["1x2", "loses power"],
  ["1x2", "shuts down"],
  ["2x1", "loses power"],
] as const)("[RS40] in %s, a replica that %s while writes wait for it takes over later", (layout, how) => {
  const world = inSync(layout, { alone: "wait" })
  if (how === "loses power") world.powerOff(2)
  else world.event(nodeId(2), { kind: "stop-requested" })
  expect(world.runUntil(() => world.host(2).node === undefined, 2_000)).toBe(true)
  world.run(12_000)
  world.powerOff(1, 2)
  world.start(2)
  expectTakeover(world, 2)
})

test.each(pairs)(
  "[RS40] after a switchover, the old primary takes over before it has followed: %s",
  (layout) => {
    const world = inSync(layout, { alone: "wait" })
    world.replicas.cuts.add("2>1")
    world.command(1, { kind: "service-move", service: ledger, to: nodeId(2) })
    expectTakeover(world, 2)
    world.run(8_000)
    world.powerOff(2)
    expectTakeover(world, 1)
  },
)

test("[RS40] a detached replica leaves when another one has taken its place", () => {
  const world = inSync("1x3", { alone: "wait", synchronous: 1 })
  const [, replica = 0] = setAt(world, 1)
  world.powerOff(replica)
  world.run(4_000)
  const before = world.books.count(ledger)
  world.run(500)
  expect(world.books.count(ledger)).toBeGreaterThan(before)
  expect([setAt(world, 1), world.violations]).toEqual([[1, 5 - replica], []])
})

test("[RS40] a lost primary that is detached keeps no other replica from being rewound", () => {
  const world = inSync("1x3", { alone: "wait", synchronous: 1 })
  const [, replica = 0] = setAt(world, 1)
  world.replicas.cuts.add(`1>${replica}`)
  world.run(200)
  world.powerOff(1)
  expectTakeover(world, replica)
  expect(world.runUntil(() => setAt(world, replica).join() === `${replica},${5 - replica}`, 10_000)).toBe(
    true,
  )
})

test("[RS11] the oracle counts the copy of a primary that its edited file no longer lists", () => {
  const world = inSync("1x2", { alone: "wait" })
  world.kill(1)
  const host = world.host(1)
  const services = host.config.services.map((each) => ({ ...each, nodes: [nodeId(2)] }))
  host.config = { ...host.config, services }
  const before = world.books.count(ledger)
  world.run(60)
  expect(world.books.count(ledger)).toBeGreaterThan(before)
  expect(world.violations).toEqual([])
  world.replicas.instance(nodeId(1), ledger).waitsFor = []
  world.run(20)
  expect(world.violations[0]).toContain("RS11")
})
