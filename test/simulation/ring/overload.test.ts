/** SPEC R20, R17.8: no remedy for loss or overload adds load without a bound. Here, steps take CPU time. */
import { expect, test } from "vitest"
import { flappingPeers } from "../../../node-agent/core/ring/flapping.ts"
import { slowdown } from "../../../node-agent/core/ring/pace.ts"
import type { CpuCost } from "../../../node-agent/simulation/processors.ts"
import { millis } from "../../../protocol/units.ts"
import { accepted, oneSite, parse, service, twoSites } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { isLongRun } from "../../support/long-run.ts"
import { rotate, settledOn } from "../configuration/rotations.ts"
import { World } from "../world/world.ts"

/** The idle ring needs less than half of the cores in both cases. */
const { nodes, cpu } = isLongRun
  ? { nodes: 30, cpu: { step: 0.4, cores: 2 } }
  : { nodes: 16, cpu: { step: 0.7, cores: 1 } }

const idsUpTo = (last: number) => Array.from({ length: last }, (_, index) => index + 1)

function worldOf(count: number, cost?: CpuCost, timings = {}): World {
  const config = accepted(parse({ ...oneSite(count), timings, service: [service("ledger", selfLease)] }))
  return new World(config, { seed: 1, lanDelay: 0.1, cpu: cost })
}

function isWhole(world: World): boolean {
  const cores = [...world.hosts.values()].flatMap(({ node }) => node ?? [])
  const isTogether = cores.every(
    ({ membership, view }) => membership.kind === "operational" && view?.members.length === cores.length,
  )
  return isTogether && world.active("ledger").length === 1
}

/** Waits for one ring of all running nodes that lasts for two seconds. */
function settle(world: World): void {
  const end = world.now + 20_000
  for (let calm = 0; calm < 2_000; calm = isWhole(world) ? calm + 50 : 0) {
    expect(world.now, "no lasting ring").toBeLessThan(end)
    world.run(50)
  }
  expect(world.violations).toEqual([])
}

/** The ring forms while steps are free. */
function formed(count: number, cost?: CpuCost): World {
  const world = worldOf(count)
  world.start()
  settle(world)
  world.processors.cost = cost
  return world
}

/** Datagrams that each node sends in a second. */
function traffic(world: World, time: number): number {
  const before = world.sent
  world.run(time)
  return ((world.sent - before) / world.hosts.size / time) * 1_000
}

test("[R20] a site that is short of CPU time forms its ring, loses a node and takes it back", () => {
  const world = worldOf(nodes, cpu)
  world.start()
  settle(world)
  world.powerOff(nodes - 1)
  settle(world)
  world.start(nodes - 1)
  settle(world)
  // The next failure is handled at full speed, as the forecast assumes.
  expect(idsUpTo(nodes).map((id) => slowdown(world.core(id)))).toEqual(idsUpTo(nodes).map(() => 1))
})

test("[R20] it also heals a partition", () => {
  const world = formed(nodes, cpu)
  for (const a of idsUpTo(nodes / 2 + 1)) for (let b = nodes / 2 + 2; b <= nodes; b++) world.cut(a, b)
  world.run(3_000)
  world.heal()
  settle(world)
})

test("[R4] members do not keep probing a predecessor that answers while the token is late", () => {
  const world = worldOf(16, undefined, { lease_ms: 2_000 })
  world.start()
  settle(world)
  // Each pass takes 640 ms, so the token is overdue for eight retransmission intervals.
  for (const id of idsUpTo(16)) world.slowed.set(`${id}>${(id % 16) + 1}/0`, () => 40)
  let probes = 0
  world.runUntil(() => {
    probes = Math.max(probes, world.core(9).ring?.overdue?.probe ?? 0)
    return false
  }, 2_000)
  expect(probes).toBe(3)
})

test("[R20] a node that does not back off, like one of 0.4.0, keeps the joins of those that do", () => {
  const world = formed(8)
  const event = world.event.bind(world)
  world.event = (id, happened) => {
    const { node } = world.host(id)
    const isForming = id !== 1 && node?.membership.kind !== "operational"
    const strain = isForming ? { kind: "forming", time: millis(5_000), at: node?.steppedAt } : undefined
    if (node) Object.assign(node, { strain })
    event(id, happened)
  }
  const from = world.log.length
  world.powerOff(7)
  // A second death leaves a join behind, so the slow nodes stay in Gather for seconds.
  expect(world.runUntil(() => world.core(5).membership.kind === "gather", 1_000)).toBe(true)
  world.powerOff(5)
  settle(world)
  const views = world.log.slice(from).filter(({ event, node }) => event === "view-installed" && node === 1)
  expect(views.map(({ fields }) => fields.members)).not.toContain("1")
})

test("[R20] [KR1] a new ring key reaches all nodes of such a site without breaking its ring", () => {
  const world = formed(nodes, cpu)
  const [from, sent] = [world.log.length, world.sent]
  rotate(world)
  expect(world.runUntil(() => settledOn(world, 2), 20_000)).toBe(true)
  expect(world.log.slice(from).filter(({ event }) => event === "gather")).toEqual([])
  expect(world.sent - sent).toBeLessThan(20 * nodes * nodes)
})

test("[R20] a small site does not flood peers whose answers are late rather than lost", () => {
  const world = formed(4)
  const idle = traffic(world, 2_000)
  world.loss = 0.1
  world.run(1_000)
  world.loss = 0
  for (const a of idsUpTo(4)) for (const b of idsUpTo(4)) world.slowed.set(`${a}>${b}/0`, () => 12)
  world.run(1_000)
  // A survey is still running. With fixed intervals, the traffic is twelve times that of the idle ring.
  expect(traffic(world, 2_000)).toBeLessThan(8 * idle)
})

test("[R20] a node whose command waits asks a silent peer for its orders only four times a second", () => {
  const world = new World(accepted(parse({ ...twoSites(), service: [service("ledger", selfLease)] })), {
    seed: 1,
  })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 60_000)).toBe(true)
  world.run(2_000)
  const send = world.network.send.bind(world.network)
  let count = 0
  world.network.send = (host, effect, wait) => {
    if (host.id === 2 && effect.to === 4) count += 1
    else send(host, effect, wait)
  }
  world.command(2, { kind: "maintenance-on", service: undefined })
  world.run(2_000)
  expect(count).toBeGreaterThan(4)
  expect(count).toBeLessThan(12)
})

test("[R17] two lost datagrams cost little, and only near their hop", () => {
  const world = formed(nodes, cpu)
  const idle = traffic(world, 2_000)
  const send = world.network.send.bind(world.network)
  const probing = new Set<number>()
  let toLose = 0
  world.network.send = (host, effect, wait) => {
    if (host.id === 3 && effect.to === 4 && toLose-- > 0) return
    if ([...(host.node?.steadiness.values() ?? [])].some(({ probedAt }) => probedAt)) probing.add(host.id)
    send(host, effect, wait)
  }
  const from = world.log.length
  for (const _ of [1, 2, 3]) {
    toLose = 1
    world.run(700)
  }
  expect(traffic(world, 2_000)).toBeLessThan(1.5 * idle)
  expect([...probing].sort((a, b) => a - b)).toEqual([3, 4, 5, 6, 7])
  expect(world.log.slice(from).filter(({ event }) => event === "gather")).toEqual([])
})

test("[R17] if every hop loses datagrams, the whole site sends a bounded number of probes", () => {
  const world = formed(nodes)
  const idle = traffic(world, 2_000)
  world.loss = 0.03
  world.run(3_000)
  expect(nodes * (traffic(world, 4_000) - idle)).toBeLessThan(2_000)
})

test("[R17] a lossy node of a large ring is found by several members, and they blame no other node", () => {
  const world = formed(12)
  for (const id of world.hosts.keys()) if (id !== 6) world.lossy.set(`${id}>6/0`, 0.2)
  world.run(15_000)
  const others = idsUpTo(12).filter((id) => id !== 6)
  const blamed = others.flatMap((id) => flappingPeers(world.core(id)))
  expect(new Set(blamed)).toEqual(new Set([6]))
  expect(blamed.length).toBeGreaterThanOrEqual(3)
  const alerts = world.log.filter(({ event }) => event === "node-flapping")
  expect(new Set(alerts.map(({ fields }) => fields.subject))).toEqual(new Set(["n6"]))
})
