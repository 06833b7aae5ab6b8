/**
 * Services with replicas amid faults: no acknowledged write is lost and two primaries never acknowledge writes, in true time
 * (SPEC RS). `SEEDS=200 FIRST=1000` runs more or different seeds.
 */
import { describe, expect, test } from "vitest"
import type { InstanceReport } from "../../../node-agent/core/step/replica.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { nodeId, siteId, ticketName } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { accepted, parse, service, sitesOf, witness } from "../../support/config-builder.ts"
import { configOf } from "../../support/layouts.ts"
import { staleSeed } from "../catch.ts"
import { World } from "../world/world.ts"
import { caught } from "./catch.ts"
import { everywhere, replicated, waiting } from "./chaos.ts"
import { replicaMutations } from "./mutations.ts"
import { inSyncWorld, runReplicaChaos, setIn } from "./schedules.ts"
import { ledger, setAt } from "./setup.ts"
import { twoSites } from "./site-schedules.ts"

const count = Number(process.env.SEEDS ?? 1)
const first = Number(process.env.FIRST ?? 1)
const seeds = Array.from({ length: count }, (_, index) => first + index)
/** In each run of a seed. */
const faults = 20

/** Cuts between agents cut replication as well. */
const onWorld = (world: World): void => {
  world.replicas.sharesNetwork = true
}

describe.each([
  ...(["1x2", "1x3", "1x4", "2x1", "2x2", "3x1"] as const).map((layout) => [layout, "follow"] as const),
  ...(["2x1", "2x2", "3x1"] as const).map((layout) => [layout, "in-sync"] as const),
])("[I6] [I7] [P1] %s, other sites %s", (layout, otherSites) => {
  test.each(seeds)("seed %i", (seed) => {
    const config = otherSites === "follow" ? configOf(layout) : everywhere(configOf(layout))
    const { violations, stuck } = runReplicaChaos({ config, seed, faults, onWorld })
    expect({ layout, seed, violations, stuck }).toEqual({ layout, seed, violations: [], stuck: undefined })
  })
})

test.each(seeds)("[RS11] writes never go without a replica in sync, seed %i", (seed) => {
  const { violations, stuck } = runReplicaChaos({ config: waiting(configOf("1x2")), seed, faults })
  expect({ seed, violations, stuck }).toEqual({ seed, violations: [], stuck: undefined })
})

test.each([
  ["[RS10] what a dead primary said of its replicas lets no node join", "1x2", 9125],
  ["[S12] a service that is revoked before its start keeps no lease", "1x3", 307],
  ["[RS7] a late answer does not replace a newer position", "1x3", 313],
  ["[RS4] a primary that has ended tells of no replica that it has everything", "2x2", 409],
] as const)("%s", (_, layout, seed) => {
  const { violations, stuck } = runReplicaChaos({ config: configOf(layout), seed })
  expect({ violations, stuck }).toEqual({ violations: [], stuck: undefined })
})

test.each(replicaMutations)("without `$rule` something breaks", async (mutation) => {
  const found = await caught(mutation)
  expect(found, `${mutation.name} survived`).toBeDefined()
  expect(found?.laterSeed, staleSeed).toBeUndefined()
})

const written = (world: World): number => world.books.count(ledger)

test.each([false, true])(
  "[RS10] [RS12] writes continue without a lost replica, in maintenance: %s",
  (isMaintained) => {
    const world = inSyncWorld(configOf("1x3"))
    if (isMaintained) world.command(1, { kind: "maintenance-on", service: undefined })
    world.run(500)
    world.powerOff(3)
    const before = written(world)
    world.run(2_000)
    expect(written(world)).toBeGreaterThan(before + 20)
    expect(setIn(world)).toEqual([1, 2])
    world.start(3)
    world.run(4_000)
    expect(setIn(world)).toEqual(isMaintained ? [1, 2] : [1, 2, 3])
    expect(world.violations).toEqual([])
  },
)

test("[RS11] writes wait for one replica, and for the other one when that fails", () => {
  const config = configOf("1x3")
  const services = config.services.map((service) => ({ ...service, synchronous: 1 }))
  const world = new World(replicated({ ...config, services }), { seed: 1 })
  world.start()
  expect(world.runUntil(() => setIn(world).length === 2, 30_000)).toBe(true)
  world.run(10_000)
  const [primary = 0, replica = 0] = setIn(world)
  const third = 6 - primary - replica
  expect(setIn(world)).toHaveLength(2)
  world.powerOff(replica)
  expect(world.runUntil(() => setIn(world).includes(third), 10_000)).toBe(true)
  world.run(500)
  world.powerOff(primary)
  world.start(replica)
  expect(world.runUntil(() => world.active(ledger)[0] === third, 20_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[RS11] with `alone = wait`, a primary without replicas takes no writes until one is in sync", () => {
  const world = inSyncWorld(waiting(configOf("1x2")))
  const reported = (): string | undefined =>
    world.log.findLast(({ event }) => /^service-(alone|waits|in-sync)$/.test(event))?.event
  const shown = () => statusOf(world.core(1), localTime(world.host(1), world.now)).services[0]
  world.powerOff(2)
  expect(world.runUntil(() => reported() === "service-waits", 5_000)).toBe(true)
  world.run(100)
  const before = written(world)
  world.run(5_000)
  expect(written(world)).toBe(before)
  expect(world.active(ledger)).toEqual([1])
  expect(shown()?.writes_wait_for).toBe(1)
  expect(reported()).toBe("service-waits")
  world.start(2)
  expect(world.runUntil(() => reported() !== "service-waits", 30_000)).toBe(true)
  world.run(1_000)
  expect(written(world)).toBeGreaterThan(before)
  expect(shown()?.writes_wait_for).toBeUndefined()
  expect(reported()).toBe("service-in-sync")
  expect(world.violations).toEqual([])
})

test("[RS14] a move goes to its target, also if another replica receives the last writes earlier", () => {
  const world = inSyncWorld(configOf("1x3"))
  const carryOut = world.replicas.carryOut.bind(world.replicas)
  world.replicas.carryOut = (host, effect) => {
    carryOut(host, effect)
    if (effect.order.kind !== "prepare") return
    world.replicas.cuts.add("1>2")
    world.after(300, () => world.replicas.cuts.clear())
  }
  world.command(1, { kind: "service-move", service: ledger, to: nodeId(2) })
  expect(world.runUntil(() => world.active(ledger)[0] === 2, 5_000)).toBe(true)
  world.run(1_000)
  const started = world.log.filter(({ event }) => event === "service-starting").map(({ node }) => node)
  expect(started).toEqual([1, 2])
  expect(setIn(world)).toEqual(expect.arrayContaining([2, 3]))
})

test.each([
  [true, "[RS14] a primary prepares to end while it takes writes, and then moves"],
  [false, "[RS14] a primary that does not answer that it is prepared is moved after 15 s"],
])("%s: %s", (answers) => {
  const world = inSyncWorld(configOf("1x3"))
  let preparedAt = 0
  const carryOut = world.replicas.carryOut.bind(world.replicas)
  world.replicas.carryOut = (host, effect) => {
    if (effect.order.kind === "prepare") preparedAt = world.now
    if (effect.order.kind !== "prepare" || answers) carryOut(host, effect)
  }
  const from = world.now
  world.command(1, { kind: "service-move", service: ledger, to: nodeId(2) })
  expect(world.runUntil(() => world.active(ledger)[0] === 2, 20_000)).toBe(true)
  expect(preparedAt).toBeGreaterThan(from)
  expect(world.now - preparedAt).toBeGreaterThan(answers ? 50 : 15_000)
  expect(world.now - preparedAt).toBeLessThan(answers ? 2_000 : 17_000)
})

test.each([
  [6_000, "[RS14] a primary prepares for a move of its ticket, also for longer than a vote lasts"],
  [60_000, "[RS14] the ticket of a primary that does not answer that it is prepared moves after 15 s"],
])("%i ms: %s", (takes) => {
  const world = twoSites(configOf("2x2", { timings: { ...calmRing, mandate_ttl_ms: 5_000 } }))
  const carryOut = world.replicas.carryOut.bind(world.replicas)
  world.replicas.carryOut = (host, effect) => {
    if (effect.order.kind !== "prepare") carryOut(host, effect)
    else world.after(takes, () => carryOut(host, effect))
  }
  world.command(1, { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") })
  world.run(Math.min(takes, 15_000) - 500)
  const before = written(world)
  world.run(400)
  expect(world.active(ledger)).toEqual([1])
  expect(written(world)).toBeGreaterThan(before)
  expect(world.runUntil(() => (world.active(ledger)[0] ?? 0) > 2, 3_000)).toBe(true)
  expect(world.log.map(({ event }) => event)).not.toContain("mandate-lost")
  expect(world.violations).toEqual([])
})

test("[RS10] an agent that shuts down cleanly removes its replica from the set immediately", () => {
  const world = inSyncWorld(configOf("1x3"))
  world.event(nodeId(3), { kind: "stop-requested" })
  expect(world.runUntil(() => !setIn(world).includes(3), 100)).toBe(true)
})

test("[RS7] [RS9] a node that joined while the primary had not made its first write takes over from it", () => {
  const world = inSyncWorld(configOf("1x3"))
  world.replicas.cuts.add("1>3")
  expect(world.runUntil(() => setIn(world).length === 2, 5_000)).toBe(true)
  world.replicas.cuts.clear()
  world.replicas.unopened.add(`2:${ledger}`)
  world.powerOff(1)
  expect(world.runUntil(() => setIn(world).join() === "2,3", 20_000)).toBe(true)
  world.replicas.cuts.add("2>1")
  world.start(1)
  world.run(3_000)
  world.powerOff(2)
  expect(world.runUntil(() => world.active(ledger)[0] === 3, 20_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("all members learn how far replicas are behind, and of data that diverged", () => {
  const world = inSyncWorld(configOf("1x3"))
  const tell = (id: number, reported: InstanceReport): void =>
    world.event(nodeId(id), { kind: "replica-told", service: ledger, told: reported })
  const diverged = { path: "/diverged", isAcknowledged: true }
  tell(3, { kind: "details", details: { timeline: 4, diverged } })
  const [offset, reached] = [6_000_000, 1_000_000]
  tell(1, { kind: "progress", offset, replicas: [2, 3].map((id) => ({ node: nodeId(id), offset: reached })) })
  const shown = () => statusOf(world.core(2), localTime(world.host(2), world.now)).services[0]?.replicas?.[2]
  expect(world.runUntil(() => shown()?.behind === 2 ** 22 && shown()?.timeline === 4, 100)).toBe(true)
  expect(shown()).toMatchObject({ timeline: 4, diverged: { path: "/diverged", acknowledged: true } })
  expect(world.log.some(({ event }) => event === "data-diverged")).toBe(true)
})

test("a replica that has not connected to a new primary is never shown as following", () => {
  const world = inSyncWorld(configOf("1x3"))
  world.replicas.cuts.add("2>3")
  world.command(1, { kind: "service-move", service: ledger, to: nodeId(2) })
  const roles = new Set<string | undefined>()
  for (let past = 0; past < 4_000; past += 20) {
    world.run(20)
    const [shown] = statusOf(world.core(2), localTime(world.host(2), world.now)).services
    if (shown?.owner === "n2") roles.add(shown.replicas?.[2]?.role)
  }
  expect([...roles]).toEqual(["waiting"])
})

test("[RS14] a move sends everything to its target first, and goes to an in-sync node only", () => {
  const world = inSyncWorld(configOf("1x3"))
  const move = (to: number): void => {
    world.command(1, { kind: "service-move", service: ledger, to: nodeId(to) })
  }
  world.replicas.cuts.add("1>3")
  expect(world.runUntil(() => setIn(world).length === 2, 5_000)).toBe(true)
  move(3)
  world.run(2_000)
  expect(world.active(ledger)).toEqual([1])
  move(2)
  expect(world.runUntil(() => world.active(ledger)[0] === 2, 5_000)).toBe(true)
  // Nothing has diverged, so the old primary follows and is in sync without having its data replaced.
  expect(world.runUntil(() => setIn(world).includes(1), 10_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[RS16] data are replaced on nodes outside the in-sync set, and from a primary that is open", () => {
  let replaced = 0
  const watch = (world: World): void => {
    const carryOut = world.replicas.carryOut.bind(world.replicas)
    world.replicas.carryOut = (host, effect) => {
      carryOut(host, effect)
      if (effect.order.kind !== "follow" || !effect.order.mayReplace) return
      replaced += 1
      const set = host.node?.ordered.inSync?.find(({ service }) => service === ledger)
      expect(set?.nodes).not.toContain(host.id)
      const primary = effect.order.primary?.node ?? nodeId(0)
      expect(host.node?.view?.phases.get(primary)?.get(ledger)?.phase).toBe("running")
    }
  }
  runReplicaChaos({ config: configOf("1x3"), seed: 4, until: "violation", onWorld: watch })
  expect(replaced).toBeGreaterThan(0)
})

test("[RS18] without a known set, all nodes have to be there, and the furthest data are promoted", () => {
  const world = inSyncWorld(configOf("1x3"))
  world.replicas.cuts.add("1>2").add("1>3")
  world.run(3_000)
  expect(setIn(world)).toEqual([1])
  world.powerOff(1, 2, 3)
  for (const id of [1, 2, 3]) {
    const host = world.host(id)
    if (host.disk !== undefined) host.disk = { ...host.disk, inSync: undefined }
  }
  world.start(2, 3)
  world.run(25_000)
  expect(world.active(ledger)).toEqual([])
  expect(
    world.log.some(({ event, fields }) => event === "service-down" && /n1/.test(String(fields.detail))),
  ).toBe(true)
  world.start(1)
  expect(world.runUntil(() => world.active(ledger)[0] === 1, 10_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[RS21] a site outside the ticket reports no data that it does not have", () => {
  const plain = {
    ...sitesOf({ north: 2, south: 2, west: 1 }),
    ticket: [{ name: "main", sites: ["north", "south"] }],
    service: [service(ledger, { nodes: ["n1", "n2", "n3", "n4"] })],
    timings: calmRing,
    witness,
  }
  const world = twoSites(accepted(parse(plain)))
  world.powerOff(1, 2)
  world.run(30_000)
  const reported = world.log.filter(({ event }) => event === "service-down")
  expect(new Set(reported.map(({ node }) => node))).toEqual(new Set([nodeId(3)]))
})

test("[RS17] [RS21] an operator lets the other site continue when the one with the data is lost", () => {
  const world = twoSites(configOf("2x2", { timings: calmRing }))
  const accept = (): number =>
    world.command(3, { kind: "service-accept-loss", service: ledger, node: nodeId(4) })
  const early = accept()
  world.run(100)
  expect(world.answers.find(({ request }) => request === early)?.result).toMatchObject({ reason: "unable" })
  world.powerOff(1, 2)
  world.run(30_000)
  expect(world.active(ledger)).toEqual([])
  const reported = world.log.find(({ event }) => event === "service-down")
  expect(reported?.fields.detail).toContain("only; to continue without them: service accept-loss")
  accept()
  expect(world.runUntil(() => world.active(ledger)[0] === 4, 20_000)).toBe(true)
  world.start(1, 2)
  expect(world.runUntil(() => setAt(world, 1).join() === "4,3", 30_000)).toBe(true)
  expect(world.active(ledger)).toEqual([4])
  expect(world.violations).toEqual([])
})

test("[RS22] no set is ordered while a member speaks an older version", () => {
  const world = new World(replicated(configOf("1x3")), { seed: 1 })
  world.host(3).versions = { min: 2, max: 2 }
  world.start()
  world.run(15_000)
  expect(world.active(ledger)).toEqual([])
  expect(setIn(world)).toEqual([])
})

test.each([
  [0, { kind: "done" }, [1]],
  [1, { reason: "unable" }, [1, 2]],
  [1e9, { reason: "unable" }, [1, 2]],
])("[RS34] the set is reduced to a last primary that has lost %d writes: %j", (lost, result, nodes) => {
  const world = inSyncWorld(configOf("1x2"))
  world.command(1, { kind: "service-stop", service: ledger })
  world.run(5_000)
  world.powerOff(1)
  world.loseWrites(world.host(1), ledger, lost)
  world.start(1)
  world.run(15_000)
  const asked = world.command(1, {
    kind: "service-accept-loss",
    service: ledger,
    node: nodeId(1),
    ifComplete: true,
  })
  world.run(3_000)
  expect(world.answers.find(({ request }) => request === asked)?.result).toMatchObject(result)
  expect(setIn(world)).toEqual(nodes)
})
