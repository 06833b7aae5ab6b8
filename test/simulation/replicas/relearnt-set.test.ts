/** SPEC RS26.7: a relearnt set beside a node that has kept its own copy, and in a healthy cluster. */
import { expect, test } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { accepted, parse, service, sitesOf, witness } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import type { World } from "../world/world.ts"
import { ledger, setAt, started } from "./setup.ts"
import { acceptWitness, writesAt } from "./voter-schedules.ts"

function running(): World {
  const file = { ...sitesOf({ north: 3, south: 1 }), witness, timings: calmRing }
  const world = started(accepted(parse({ ...file, service: [service(ledger, selfLease)] })))
  world.run(15_000)
  return world
}

function loseRecords(world: World, ...ids: readonly number[]): void {
  world.powerOff(...ids)
  for (const id of ids) world.loseDisk(id)
  world.start(...ids)
}

test("[RS26] a set stays relearnt when a node returns that had stored it before it left", () => {
  const world = running()
  world.command(1, { kind: "service-move", service: ledger, to: nodeId(2) })
  world.run(10_000)
  expect(world.active(ledger)).toEqual([2])
  world.powerOff(1)
  world.cut("north", "south")
  expect(world.runUntil(() => !setAt(world, 2).includes(1), 5_000)).toBe(true)
  expect(writesAt(world, "north")).toBe(true)
  world.run(100)
  loseRecords(world, 2, 3)
  world.heal()
  for (const id of [2, 3]) world.replicas.unstartable.add(`${id}:${ledger}`)
  world.start(1)
  acceptWitness(world, 1)
  world.run(40_000)
  expect(world.host(1).disk?.inSync).toMatchObject([{ isRelearnt: true, nodes: expect.arrayContaining([1]) }])

  world.powerOff(1, 2, 3)
  world.start(1, 2, 3)
  world.run(40_000)
  expect(world.violations).toEqual([])
  expect(world.core(1).ordered.inSync).toMatchObject([{ isRelearnt: true }])
  world.replicas.unstartable.clear()
  expect(writesAt(world, "north")).toBe(true)
  expect(world.violations).toEqual([])
})

test("[RS26] a site whose replicas have lost their records continues, and survives the loss of its primary", () => {
  const world = running()
  loseRecords(world, 2, 3)
  world.run(45_000)
  expect(writesAt(world, "north")).toBe(true)
  world.run(10_000)
  world.powerOff(...world.active(ledger))
  expect(writesAt(world, "north")).toBe(true)
  expect(world.violations).toEqual([])
})
