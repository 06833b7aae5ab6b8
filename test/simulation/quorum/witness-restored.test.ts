/** [W23] A witness that notices that it comes from a backup. */
import { expect, test } from "vitest"
import { accepted, parse } from "../../support/config-builder.ts"
import { apply, calmCluster } from "../../support/configurations.ts"
import { readDocument } from "../faults/documents.ts"
import { World } from "../world/world.ts"

/** A running pair, and a backup of its witness. */
function started() {
  const world = new World(accepted(parse(calmCluster(2, 1))), { seed: 5, readConfiguration: readDocument })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
  world.run(3_000)
  const [owner = 0] = world.active("ledger")
  return { world, owner, other: 3 - owner, backup: world.witness.state }
}

function runsOn(world: World, node: number): boolean {
  return world.runUntil(() => world.active("ledger").join() === String(node), 60_000)
}

test("[W23] a node that missed the removal of the witness gets no vote from its backup", () => {
  const { world, owner, other, backup } = started()
  world.powerOff(other)
  world.run(5_000)
  const without = calmCluster(2, 2, { site: [{ name: "north", tie_breaker: `n${owner}` }] })
  expect(apply(world, owner, without)).toContain("version 2 is active")
  world.witness.restore(backup)
  world.cut(owner, other)
  world.start(other)
  world.run(120_000)
  expect([world.active("ledger"), world.core(other).witness.reason]).toEqual([[owner], "restored"])
  expect(world.violations).toEqual([])
})

test("[W23] a vote that was given after the backup outlasts even an immediate acceptance", () => {
  const { world, owner, other, backup } = started()
  world.cut(owner, other)
  world.cut(other, "@witness")
  world.run(20_000)
  world.cut(owner, "@witness")
  world.witness.restore(backup)
  for (const way of [`${other}>@witness`, `@witness>${other}`]) world.cuts.delete(way)
  world.runUntil(() => world.core(other).witness.reason === "restored", 3_000)
  world.command(other, { kind: "witness-accept" })
  expect(runsOn(world, other)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[W23] with all nodes up, the witness votes again without an operator", () => {
  const { world, owner, other, backup } = started()
  world.witness.restore(backup)
  world.run(70_000)
  expect([world.witness.state.isHeld, world.active("ledger")]).toEqual([false, [owner]])
  world.powerOff(owner)
  expect(runsOn(world, other)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[S22] two owners after a wrong acceptance are reported when they meet", () => {
  const { world, owner, other, backup } = started()
  world.powerOff(other)
  world.run(5_000)
  apply(world, owner, calmCluster(2, 2, { site: [{ name: "north", tie_breaker: `n${owner}` }] }))
  world.witness.restore(backup)
  world.cut(owner, other)
  world.start(other)
  world.run(10_000)
  world.command(other, { kind: "witness-accept" })
  // The world's operator also registers the newest file, but this one does not know it.
  world.witness.state = { ...world.witness.state, rules: backup.rules }
  expect(world.runUntil(() => world.active("ledger").length === 2, 60_000)).toBe(true)
  world.cuts.clear()
  world.run(10_000)
  const seen = world.log.map(({ event }) => event).filter((event) => event.startsWith("dual-active"))
  expect([seen, world.active("ledger").length]).toEqual([["dual-active", "dual-active-ended"], 1])
})
