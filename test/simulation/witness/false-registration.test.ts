/** SPEC I8.3: posts name a proposal, so a witness can report it as registered although no node asked for that. */
import { expect, test } from "vitest"
import { resource, service } from "../../support/config-builder.ts"
import { calmCluster, changeableWorld, versions } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { documentOf, fileOf } from "../faults/documents.ts"
import type { World } from "../world/world.ts"

const five = calmCluster(5, 1)
const next = {
  ...five,
  version: 2,
  service: [service("ledger", { ...selfLease, resource: [resource("other")] })],
}
const allAt = (version: number) => [1, 2, 3, 4, 5].map((id) => `${id}:${version}`)

function proposed(): World {
  const world = changeableWorld(five, 7)
  world.start()
  world.run(8000)
  world.command(2, { kind: "configure", document: documentOf(next), stopsServices: true })
  expect(world.runUntil(() => world.core(2).configuration.prepared !== undefined, 5000)).toBe(true)
  return world
}

/** A minority has the proposal, and the others start the service again. */
function split(): World {
  const world = proposed()
  for (const id of [2, 3]) for (const other of [1, 4, 5]) world.cut(id, other)
  expect(world.runUntil(() => world.active("ledger").length > 0, 20_000)).toBe(true)
  return world
}

function echo(world: World): void {
  const { version, checksum } = fileOf(next)
  world.uplink.tamper = (reply) => ({ ...reply, configuration: { version, checksum } })
}

function expectChanged(world: World): void {
  world.run(60_000)
  expect(versions(world).filter((each) => !each.endsWith(":2"))).toEqual([])
  expect(world.active("ledger")).toHaveLength(1)
  expect(world.violations).toEqual([])
}

test("[I8] [LC8] a false registration activates nothing until the members have stopped the service", () => {
  const world = split()
  world.services.stopFailing.add("1:ledger")
  world.heal()
  expect(world.runUntil(() => world.core(1).view?.proposed !== undefined, 20_000)).toBe(true)
  echo(world)
  world.run(10_000)
  expect(world.core(1).configuration.registered?.version).toBe(2)
  expect(versions(world)).toEqual(allAt(1))
  world.services.stopFailing.clear()
  expectChanged(world)
})

test("[I8] [LC8] a minority does not apply its proposal after a false registration", () => {
  const world = split()
  echo(world)
  world.run(60_000)
  expect(versions(world)).toEqual(allAt(1))
  expect(world.core(2).configuration.registered?.version).toBe(2)
  world.heal()
  expectChanged(world)
})

test("[LC5] a registered change completes although a power failure has made the owner uncertain", () => {
  const world = proposed()
  world.uplink.tamper = (reply) => ({ ...reply, configuration: undefined })
  world.run(3000)
  expect(world.arbiter.rules.version).toBe(2)
  expect(versions(world)).toEqual(allAt(1))
  world.powerOff(1, 2, 3, 4, 5)
  world.uplink.tamper = (reply) => reply
  world.start(3, 4, 5)
  expectChanged(world)
})
