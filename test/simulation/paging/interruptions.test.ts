/** An agent that freezes or restarts must not cause incidents about things that have not changed. */
import { expect, test } from "vitest"
import { type Plain, service } from "../../support/config-builder.ts"
import { configOf, type LayoutName, selfLease } from "../../support/layouts.ts"
import { type WitnessedOptions, WitnessedWorld } from "../../support/witnessed-world.ts"

function started(layout: LayoutName, more: Plain = {}, options: WitnessedOptions = {}): WitnessedWorld {
  const config = configOf(layout, { profile: "relaxed", timings: {}, ...more })
  const cluster = new WitnessedWorld(config, { pagesDirectly: true, healthEvery: 2_000, ...options })
  cluster.world.start()
  cluster.run(45)
  return cluster
}

/** A real agent forms a ring of its own after a thaw, before it rejoins. The cut stands in for that delay. */
function thawAlone(cluster: WitnessedWorld, victim: number, peer: number): void {
  cluster.world.freeze(victim)
  cluster.run(36)
  cluster.world.cut(victim, peer)
  cluster.world.thaw(victim)
}

test.each([
  ["1x2", 1, 2, "at once"],
  ["1x2", 2, 1, "at once"],
  ["2x2", 1, 2, "at once"],
  ["1x2", 1, 2, "late"],
] as const)(
  "[A1] %s: node %i thaws and reports %i as down %s, which opens no incident",
  (layout, victim, peer, when) => {
    const cluster = started(layout)
    const { world } = cluster
    for (let round = 0; round < 3; round += 1) {
      thawAlone(cluster, victim, peer)
      if (when === "late") world.cut(victim, "@witness")
      expect(world.runUntil(() => world.core(victim).view?.members.length === 1, 10_000)).toBe(true)
      cluster.run(1)
      world.heal()
      cluster.run(40)
    }
    expect(cluster.told).toContain(`trigger: node-down node n${victim}`)
    expect(cluster.told.filter((page) => page.includes(`node n${peer}`))).toEqual([])
    // Without `group_wait`, even the shortest incident is paged.
    expect(cluster.incidents.filter(({ subject }) => subject === `node n${peer}`)).toEqual([])
    expect(cluster.violations).toEqual([])
  },
)

test("[A1] a node that dies while its peer thaws is paged", () => {
  const cluster = started("1x2", {}, { pagesDirectly: false })
  thawAlone(cluster, 1, 2)
  cluster.world.powerOff(2)
  cluster.run(60)
  expect(cluster.told).toContain("trigger: node-down node n2")
})

const checked = {
  check: [{ name: "proxy", run: ["/usr/bin/check"], interval_ms: 1_000, timeout_ms: 2_000 }],
  service: [service("ledger", { ...selfLease, prefer: ["proxy"] })],
}

test.each([
  ["1x2", { hasReports: true }, "after"],
  ["1x2", { hasReports: false }, "after"],
  ["1x2", { hasReports: false }, "during"],
  ["1x3", { hasReports: true }, "after"],
] as const)(
  "[A6] %s, %j: a check that is repaired %s the third restart does not flap",
  (layout, options, when) => {
    const cluster = started(layout, checked, options)
    const { world } = cluster
    const pages = () => cluster.told.filter((page) => page.includes("check"))
    world.services.checks.troubles.set("2:proxy", "fails")
    cluster.run(25)
    for (const restart of [1, 2, 3]) {
      world.kill(2)
      cluster.run(5)
      if (restart === 3 && when === "during") world.services.checks.troubles.clear()
      world.start(2)
      cluster.run(15)
    }
    expect(pages()).toEqual(["trigger: check-failing check n2/proxy"])
    world.services.checks.troubles.clear()
    cluster.run(90)
    expect(pages().slice(1)).toEqual(["resolve: check-failing check n2/proxy"])
  },
)
