/** [LC13] The addresses between sites change while agents run. */
import { expect, test } from "vitest"
import { calmRing } from "../../support/calm.ts"
import { type Plain, service, sitesOf, twoSites } from "../../support/config-builder.ts"
import { apply, changeableWorld, versions } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"

const moved = (plain: Plain, version: number, site: string): Plain => ({
  ...plain,
  version,
  timings: calmRing,
  service: [service("ledger", selfLease)],
  node: (plain.node as readonly Plain[]).map((node) =>
    node.site === site ? { ...node, wan: `203.0.113.${node.id}` } : node,
  ),
})

test.each([
  ["holds the ticket", "north", 1],
  ["has only its vote to give", "south", 3],
])("all nodes of the site that %s get others, and no service notices", (_, site, at) => {
  const world = changeableWorld(moved(twoSites(), 1, ""), 5)
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
  world.run(60_000)
  const [owner = 0] = world.active("ledger")
  const epoch = world.epochOf(owner, "ledger")
  const from = world.now
  expect(apply(world, at, moved(twoSites(), 2, site))).toContain("version 2 is active")
  world.run(60_000)
  expect(versions(world)).toEqual(["1:2", "2:2", "3:2", "4:2"])
  expect(world.epochOf(owner, "ledger")).toBe(epoch)
  expect(world.log.filter(({ event, at }) => event === "service-stopped" && at > from)).toEqual([])
  const { heard = 0 } = [...world.core(1).sites.values()][0] ?? {}
  expect(world.core(1).steppedAt - heard).toBeLessThan(2_000)
  expect(world.violations).toEqual([])
})

test("without a vote of the witness it is refused", () => {
  const three = sitesOf({ north: 1, south: 1, west: 1 })
  const world = changeableWorld(moved(three, 1, ""), 5)
  world.start()
  world.run(10_000)
  expect(apply(world, 1, moved(three, 2, "north"))).toContain("[LC13]")
})

test("[W19] a site that missed the change gets it from a witness that was restored and registered by hand", () => {
  const world = changeableWorld(moved(twoSites(), 1, ""), 5)
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
  world.run(60_000)
  const backup = world.arbiter
  world.kill(3, 4)
  expect(apply(world, 1, moved(twoSites(), 2, "north"))).toContain("version 2 is active")
  world.witness.rollBack(backup)
  world.witness.register(world.newest)
  for (const id of [3, 4]) world.start(id)
  world.run(60_000)
  for (const id of [1, 2, 3, 4]) world.command(id, { kind: "witness-accept" })
  world.run(60_000)
  expect(versions(world)).toEqual(["1:2", "2:2", "3:2", "4:2"])
  expect(world.active("ledger")).toHaveLength(1)
  expect(world.violations).toEqual([])
})
