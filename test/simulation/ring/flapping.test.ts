/** SPEC R17: a node that keeps breaking the ring is named and held back, unless the others need it. */
import { expect, test } from "vitest"
import { Counters } from "../../../node-agent/control/metrics/counters.ts"
import { nodeMetrics } from "../../../node-agent/control/metrics/node-metrics.ts"
import { measuredMembers } from "../../../node-agent/core/ring/flapping.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import type { HostStatus } from "../../../node-agent/status/report/host-status.ts"
import { type NodeStatus, statusOf } from "../../../node-agent/status/report/status.ts"
import { flappingFaults, unheardFault } from "../../../node-agent/status/verdict/ring-faults.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { exposition } from "../../../protocol/exposition.ts"
import { nodeId } from "../../../protocol/units.ts"
import { configOf, type LayoutName } from "../../support/layouts.ts"
import { World } from "../world/world.ts"
import { pauseByIdleNode, runLossyNode } from "./lossy-node.ts"

/** Nodes in `older` keep no record of their peers, like agents of 0.2.0. Node 1 runs the service. */
function started(layout: LayoutName = "1x3", older: readonly number[] = [], seed = 1): World {
  const world = new World(configOf(layout), { seed })
  const event = world.event.bind(world)
  world.event = (id, happened) => {
    event(id, happened)
    if (older.includes(id)) world.hosts.get(id)?.node?.steadiness.clear()
  }
  world.start()
  world.run(8_000)
  expect(world.active("ledger")).toEqual([1])
  return world
}

function loseInbound(world: World, id: number, share = 0.3): void {
  for (const from of world.hosts.keys()) if (from !== id) world.lossy.set(`${from}>${id}/0`, share)
}

const statusAt = (world: World, id: number): NodeStatus => statusOf(world.core(id), world.core(id).steppedAt)

const membersAt = (world: World, id: number) => world.core(id).view?.members.join()

/** Memberships that node 2 installs during `time`, and for how long the service is not active. */
function disturbance(world: World, time: number) {
  const installed = () =>
    world.log.filter(({ event, node }) => event === "view-installed" && node === 2).length
  const before = installed()
  let gap = 0
  for (let past = 0; past < time; past += 10) {
    world.run(10)
    if (world.active("ledger").length === 0) gap += 10
  }
  expect(world.violations).toEqual([])
  return { memberships: installed() - before, gap }
}

/** Loss alone breaks no ring (SPEC R19), so the node's link also fails for a second. */
function loseAndDropOut(world: World, id: number, share?: number): void {
  loseInbound(world, id, share)
  world.run(6_000)
  loseInbound(world, id, 1)
  world.run(1_000)
  loseInbound(world, id, share)
}

function withHeld(id: number, layout?: LayoutName): World {
  const world = started(layout)
  loseAndDropOut(world, id)
  world.run(20_000)
  expect(statusAt(world, id).flapping).toMatchObject([{ held: true }])
  return world
}

test.each([
  ["1x3", 0.05, 1],
  ["1x3", 0.5, 2],
  ["1x2", 0.05, 3],
  ["1x2", 0.5, 2],
] as const)(
  "[R19] %s, an idle node loses %d: it is named, and the owner is undisturbed",
  (layout, share, seed) => {
    const { world, namedAfter, ...seen } = runLossyNode(layout, share, seed, 30_000)
    expect(seen).toEqual({ off: 0, restarts: 0, unnamedAgain: 0, wrongAlerts: 0 })
    expect(namedAfter).toBeLessThanOrEqual(10_000)
    world.lossy.clear()
    world.run(80_000)
    for (const id of world.hosts.keys())
      expect([statusAt(world, id).flapping, measuredMembers(world.core(id))]).toEqual([[], []])
    expect(world.violations).toEqual([])
  },
)

test("[R19] a lossy owner is replaced", () => {
  // It takes three lost tokens in a row, so the time is a matter of chance.
  const times = [1, 2, 3, 4, 5].map((seed) => {
    const world = started("1x3", [], seed)
    const from = world.now
    loseInbound(world, 1)
    world.runUntil(() => world.active("ledger")[0] === 2, 60_000)
    const time = world.now - from
    world.run(10_000)
    expect([membersAt(world, 2), world.active("ledger")]).toEqual(["2,3", [2]])
    return time
  })
  expect(times.filter((time) => time < 20_000).length).toBeGreaterThanOrEqual(4)
})

test("[R17] a node that is only late, or restarts, starts no survey", () => {
  const world = started()
  for (let count = 0; count < 20; count++) {
    world.freeze(3)
    world.run(60 + 3 * count)
    world.thaw(3)
    world.run(310)
  }
  world.kill(3)
  world.start(3)
  world.run(3_000)
  expect([1, 2, 3].flatMap((id) => measuredMembers(world.core(id)))).toEqual([])
})

test("[L9] the death of a node that runs nothing does not pause the service of a majority", () => {
  expect([1, 2, 3, 4].map(pauseByIdleNode)).toEqual([0, 0, 0, 0])
})

test.each([
  { lossy: 3, share: 0.3, older: [] },
  { lossy: 3, share: 0.2, older: [] },
  { lossy: 1, share: 0.3, older: [] },
  { lossy: 3, share: 0.3, older: [2, 3] },
  { lossy: 3, share: 0.3, older: [1, 3] },
])("[R17] node $lossy loses $share, older agents $older: it is held, named, and returns", (each) => {
  const { lossy, share, older } = each
  const world = started("1x3", older)
  loseAndDropOut(world, lossy, share)
  world.run(40_000)
  expect(disturbance(world, 40_000)).toEqual({ memberships: 0, gap: 0 })
  const newer = [1, 2, 3].filter((id) => !older.some((old) => old === id))
  for (const id of newer) {
    const status = statusAt(world, id)
    expect(flappingFaults(status).map(({ text }) => text)).toEqual([
      expect.stringMatching(`^node n${lossy} is flapping, and is held out of the ring: \\d\\d % of the`),
    ])
    const link = status.peers.find((peer) => id === lossy || peer.id === lossy)?.links[0]
    expect(link?.state).toBe("suspect")
    expect((id === lossy ? link?.in : link?.out)?.loss_percent).toBeGreaterThan(10)
  }
  const blamed = new Set<string>()
  world.lossy.clear()
  for (let past = 0; past < 25_000; past += 100) {
    world.run(100)
    for (const id of newer) for (const { node } of statusAt(world, id).flapping ?? []) blamed.add(node)
  }
  for (const { event, fields } of world.log) if (event === "node-flapping") blamed.add(`${fields.subject}`)
  expect([...blamed]).toEqual([`n${lossy}`])
  expect(world.log.map(({ event }) => event)).toContain("node-flapping")
  expect(membersAt(world, 2)).toBe("1,2,3")
  for (const id of newer) expect(statusAt(world, id).flapping).toEqual([])
})

test("[R17] a held node is let in at once when the owner dies", () => {
  const world = withHeld(3)
  world.kill(1)
  expect(world.runUntil(() => world.active("ledger").some((id) => id !== 1), 3_000)).toBe(true)
  expect(membersAt(world, 2)).toBe("2,3")
})

test("[R17] a held node is let in when no other one may run the service", () => {
  const world = withHeld(3)
  for (const id of [1, 2]) world.command(1, { kind: "node-standby", node: nodeId(id) })
  expect(world.runUntil(() => world.active("ledger")[0] === 3, 5_000)).toBe(true)
})

const host = { gate: { kind: "none" } } as HostStatus

function metricsAt(world: World, id: number) {
  const known = { status: statusAt(world, id), host, config: world.config }
  const metrics = nodeMetrics({ ...known, counters: new Counters(), faults: new Set() })
  return exposition(metrics).match(/^quorumbeat_node_(flapping|held)\b.*/gm)
}

test("[R17] the metrics name a flapping node, and the next failure is unknown while it is a member", () => {
  const world = withHeld(3)
  const flapping = 'quorumbeat_node_flapping{node="n3"} 1'
  expect(metricsAt(world, 1)).toEqual([flapping, 'quorumbeat_node_held{node="n3"} 1'])
  world.lossy.clear()
  // The node is let in for the service, and is still on probation.
  for (const id of [1, 2]) world.command(1, { kind: "node-standby", node: nodeId(id) })
  expect(world.runUntil(() => world.active("ledger")[0] === 3, 5_000)).toBe(true)
  for (const id of [1, 2]) world.command(1, { kind: "node-online", node: nodeId(id) })
  world.run(1_000)
  const next = () => judge({ age_ms: 0, status: statusAt(world, 1), host } as StatusAnswer).next_failure
  expect(metricsAt(world, 1)).toEqual([flapping, 'quorumbeat_node_held{node="n3"} 0'])
  expect(next()).toMatchObject({ outcome: "unknown", text: "unknown: node n3 is flapping" })
  world.run(25_000)
  expect([metricsAt(world, 1), next().outcome]).toEqual([null, "survived"])
})

test("[R17] one node of a pair is let in before the witness's vote runs out", () => {
  const world = started("1x2")
  loseAndDropOut(world, 2)
  world.run(40_000)
  expect(disturbance(world, 10_000)).toEqual({ memberships: 0, gap: 0 })
  world.witnessUp = false
  const isWhole = () => membersAt(world, 1) === "1,2" || world.active("ledger").length === 0
  expect(world.runUntil(isWhole, world.config.timings.voiceTtl)).toBe(true)
  expect(membersAt(world, 1)).toBe("1,2")
})

test("[R17] the probation doubles after a relapse", () => {
  const world = withHeld(3)
  const probation = (): number => {
    const { now } = world
    world.lossy.clear()
    world.runUntil(() => membersAt(world, 1) === "1,2,3", 60_000)
    return Math.round((world.now - now) / 10_000)
  }
  expect(probation()).toBe(1)
  loseAndDropOut(world, 3)
  world.run(20_000)
  expect(probation()).toBe(2)
})

test("[R17] a node whose cable keeps failing is held, but not after a few failures or any restarts", () => {
  const world = started()
  const cycle = (times: number, fail: () => void, repair: () => void): void => {
    for (let count = 0; count < times; count++) {
      fail()
      world.run(2_000)
      repair()
      world.run(3_000)
    }
  }
  const pull = () => [1, 2].map((id) => world.cut(id, 3))
  cycle(
    8,
    () => world.kill(3),
    () => world.start(3),
  )
  cycle(4, pull, () => world.heal())
  expect(world.log.map(({ event }) => event)).not.toContain("peer-unsteady")
  cycle(4, pull, () => world.heal())
  expect(statusAt(world, 1).flapping).toMatchObject([{ node: "n3", held: true, loss_percent: undefined }])
  expect(world.runUntil(() => membersAt(world, 1) === "1,2,3", 15_000)).toBe(true)
})

test("after one-way loss, each node says who does not hear whom", () => {
  const world = started()
  world.cuts.add("1>2")
  world.run(10_000)
  const said = (id: number) => {
    const status = statusAt(world, id)
    return status.peers.flatMap((peer) => unheardFault(status, peer)?.text ?? [])
  }
  expect(membersAt(world, 1)).toBe("1,3")
  expect(said(1)).toEqual(["node n2 is up, but does not hear n1"])
  expect(said(2)).toEqual(["node n1 is up and reaches n3, but n2 does not hear it"])
  expect(said(3)).toEqual(["node n2 is up, but frames between it and n1 do not arrive"])
})
