/** The promise of pages from state in chosen cases. `drill.ts` draws others for each seed. */
import { expect, test } from "vitest"
import { createRandom } from "../../../node-agent/core/step/random.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmVotes } from "../../support/calm.ts"
import { type Plain, service } from "../../support/config-builder.ts"
import { configOf, type LayoutName, selfLease } from "../../support/layouts.ts"
import { type WitnessedOptions, WitnessedWorld } from "../../support/witnessed-world.ts"
import { picker } from "../faults/disks.ts"
import { nodeTable } from "../faults/topology.ts"
import { describePage } from "./receiver.ts"

function started(layout: LayoutName, options: WitnessedOptions = {}, more: Plain = {}): WitnessedWorld {
  const config = configOf(layout, { profile: "relaxed", timings: calmVotes, ...more })
  const cluster = new WitnessedWorld(config, { pagesDirectly: true, healthEvery: 2_000, ...options })
  cluster.receiver.failing = 0.5
  cluster.world.start()
  cluster.run(45)
  expect(cluster.oracle.troubles).toEqual([])
  return cluster
}

function expectOnePage(cluster: WitnessedWorld, incident: string): void {
  cluster.finish()
  expect(cluster.violations).toEqual([])
  expect(cluster.told).toEqual([`trigger: ${incident}`, `resolve: ${incident}`])
}

test("[A24] an owner that was cut off for seconds does not get its healthy partner paged", () => {
  const cluster = started("1x2", {}, { timings: {} })
  for (const other of [2, "@witness"]) cluster.world.cut(1, other)
  cluster.run(5)
  cluster.world.heal()
  cluster.run(200)
  expectOnePage(cluster, "node-down node n1")
})

test("[A24] a check that passes again as soon as it has moved its service is paged", () => {
  const check = [{ name: "proxy", run: ["/usr/bin/check"], interval_ms: 100, timeout_ms: 2_000, rise: 1 }]
  const cluster = started(
    "1x2",
    {},
    { check, service: [service("ledger", { ...selfLease, require: ["proxy"] })] },
  )
  const { world } = cluster
  world.services.checks.troubles.set("1:proxy", "fails")
  cluster.run(3)
  expect(world.runUntil(() => !world.active("ledger").includes(nodeId(1)), 5_000)).toBe(true)
  world.services.checks.troubles.clear()
  cluster.run(200)
  expect(world.active("ledger")).toEqual([2])
  expectOnePage(cluster, "check-failing check n1/proxy")
})

test.each(["1x2", "2x2"] as const)(
  "[A23] reports cost a healthy cluster of %s no post and no write",
  (layout) => {
    const usageOf = (hasReports: boolean) => {
      const cluster = started(layout, { hasReports, pagesDirectly: false })
      // The posts of the start end after about a minute.
      cluster.run(30)
      Object.assign(cluster.witness.usage, { posts: 0, writes: 0 })
      cluster.run(330)
      expect(cluster.told).toEqual([])
      return cluster.witness.usage
    }
    const without = usageOf(false)
    const { posts, writes } = usageOf(true)
    expect(posts).toBeGreaterThan(0)
    expect(posts).toBeLessThanOrEqual(without.posts)
    expect(writes).toBeLessThanOrEqual(without.writes)
  },
)

test.each([
  ["1x2", { kind: "node-standby", node: nodeId(1) }],
  ["1x2", { kind: "maintenance-on", service: undefined }],
  ["1x3", { kind: "node-standby", node: nodeId(2) }],
] as const)("[A23] planned work is silent, and gets a reminder after a day: %s, %j", (layout, command) => {
  const cluster = started(layout)
  cluster.oracle.isPlanned = true
  cluster.world.command(1, command)
  cluster.run(150)
  cluster.wait(23 * 3_600)
  expect(cluster.told).toEqual([])
  cluster.wait(2 * 3_600)
  expect(cluster.told).toEqual([expect.stringMatching(/^trigger: .*(standby|maintenance)/)])
  expect(cluster.violations).toEqual([])
})

test.each([
  ["a pair", "1x2", 2],
  ["the standby site", "2x2", 4],
  ["a cluster without a witness", "1x3", 3],
] as const)("[A23] a problem that only a member of %s knows is paged once", (_, layout, member) => {
  const cluster = started(layout)
  cluster.hostFaults.set(member, { outdated_key: "/etc/quorumbeat/node.key" })
  cluster.run(140)
  expect(cluster.oracle.troubles).toEqual([expect.stringContaining(`node ${member} says`)])
  cluster.hostFaults.clear()
  expectOnePage(cluster, `restart-blocked node n${member}`)
})

test.each([
  ["two sites", "2x2"],
  ["no witness", "1x3"],
] as const)(
  "[A23] %s: a page and its resolution survive lost events and a restart of all agents",
  (_, layout) => {
    const cluster = started(layout)
    const { world } = cluster
    cluster.eventLoss = 1
    world.powerOff(3)
    cluster.run(90)
    world.kill(...world.hosts.keys())
    world.start()
    cluster.finish()
    expect(cluster.violations).toEqual([])
    expect(cluster.told.filter((page) => page.includes("n3"))).toEqual([
      "trigger: node-down node n3",
      "resolve: node-down node n3",
    ])
  },
)

test("[A23] a cluster that falls silent is paged by the witness", () => {
  const cluster = started("1x2")
  cluster.world.powerOff(1, 2)
  cluster.run(180)
  expect(cluster.told).toEqual([expect.stringContaining("trigger: site-silent")])
  cluster.world.start()
  cluster.finish()
  expect(cluster.violations).toEqual([])
})

test.each([
  ["beginning", 1, "no page"],
  ["end", 0, "not resolved"],
])(
  "[A23] without reports, the oracle fails if the event of a problem's %s is lost",
  (_, eventLoss, violation) => {
    const violationsOf = (hasReports: boolean) => {
      const cluster = started("1x2", { hasReports })
      cluster.eventLoss = eventLoss
      cluster.world.fillLeaseDisk(2, true)
      cluster.run(90)
      cluster.eventLoss = 1
      cluster.world.fillLeaseDisk(2, false)
      cluster.finish()
      return cluster.violations
    }
    expect(violationsOf(false)).toEqual([expect.stringContaining(violation)])
    expect(violationsOf(true)).toEqual([])
  },
)

test("[A14] a node resolves a page about a condition that no status shows and that a restart has ended", () => {
  const cluster = started("1x3")
  const { world } = cluster
  world.host(3).wallOffset = 80
  cluster.run(100)
  expect(cluster.oracle.troubles).toEqual([])
  cluster.eventLoss = 1
  world.kill(3)
  world.host(3).wallOffset = 0
  world.start(3)
  expectOnePage(cluster, "clock-out-of-bounds node n3")
})

test.each(["north", "south"])("[A23] the witness pages that %s has lost its uplink", (site) => {
  const cluster = started("2x1", { pagesDirectly: false })
  cluster.world.cut(site, "@witness")
  cluster.run(130)
  cluster.world.heal()
  // North runs the service, so it is also the site that can no longer fail over to south.
  expectOnePage(cluster, "site-degraded site north")
})

test.each([25, 130])("[A23] a lost uplink is paged although all agents restart after %i s", (seconds) => {
  const cluster = started("3x1", { pagesDirectly: false })
  const { world, receiver } = cluster
  world.cut("west", "@witness")
  cluster.run(seconds)
  world.kill(1, 2, 3)
  for (const id of [1, 2, 3]) world.start(id)
  cluster.run(240)
  expect([...receiver.open.values()].map(describePage)).toEqual([
    expect.stringContaining("site-degraded site west"),
  ])
  world.heal()
  cluster.finish()
  expect(cluster.violations).toEqual([])
})

test.each(["reachable", "away"])(
  "[A25] both ends of a link give one page, with the witness %s",
  (witness) => {
    const node = [1, 2].map((id) => nodeTable(id, "north", 2, false))
    const cluster = started("1x2", {}, { site: [{ name: "north" }], node })
    cluster.world.witness.up = witness === "reachable"
    cluster.world.cuts.add("/1")
    cluster.run(120)
    expect(cluster.told.filter((page) => page.includes("link"))).toEqual([
      "trigger: link-down link n1-n2 link 2",
    ])
    expect(cluster.live.filter(({ subject }) => subject.includes("n2-n1"))).toEqual([])
  },
)

test("[A23] a node that loses its peer and the witness at once pages within a minute", () => {
  const cluster = started("1x2")
  cluster.receiver.failing = 0
  cluster.world.witness.up = false
  cluster.world.powerOff(1)
  cluster.run(60)
  expect(cluster.told).toContain("trigger: voice-lost site north")
})

test.each([1, 2, 3, 4])(
  "[A6] seed %i: a service that fails again after the loss of its site is paged",
  (seed) => {
    const pick = picker(createRandom(Math.imul(seed, 0x9e3779b1)))
    const cluster = started(pick(["2x1", "3x1"] as const), { seed, pagesDirectly: false })
    const { world, receiver } = cluster
    const crash = () => {
      const owner = pick(world.active("ledger"))
      world.die(owner, "ledger")
      cluster.run(pick([90, 200]))
      return world.host(owner)
    }
    const first = crash()
    world.powerOff(first.id)
    cluster.run(pick([150, 250]))
    const second = crash()
    const sites = receiver.received
      .flatMap(({ action, incidents }) => (action === "trigger" ? incidents : []))
      .flatMap(({ kind, site }) => (kind === "service-failed" ? [site] : []))
    expect(sites).toEqual([first.site, second.site])
    expect(cluster.violations).toEqual([])
  },
)
