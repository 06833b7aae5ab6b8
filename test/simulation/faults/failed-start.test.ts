/** A node on which a service does not start must not interrupt the healthy service again and again. */
import { expect, test } from "vitest"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const ledger = serviceName("ledger")
const ids = [1, 2, 3]

function running(keys: object = {}, prepare?: (world: World) => void): World {
  const services = [service("ledger", { ...selfLease, failure_timeout_s: 10, ...keys })]
  const world = new World(configOf("1x3", { service: services }), { seed: 5 })
  prepare?.(world)
  world.start()
  const isWhole = () => ids.every((id) => world.core(id).view?.members.length === 3)
  expect(world.runUntil(() => isWhole() && world.active("ledger").length === 1, 30_000)).toBe(true)
  world.run(1_000)
  return world
}

const move = (world: World, to: number) =>
  world.command(1, { kind: "service-move", service: ledger, to: nodeId(to) })

const preferences = (world: World) => ids.map((id) => world.core(id).ordered.services[0]?.preferred)

/** Runs for `duration` ms, and counts the assignments that were revoked meanwhile. */
function interruptions(world: World, duration: number): number {
  const revoked = new Set<string>()
  world.runUntil(() => {
    const { assignment } = world.core(1).ordered.services[0] ?? {}
    if (assignment?.revoked === true) revoked.add(assignment.epoch)
    return false
  }, duration)
  expect(world.violations).toEqual([])
  return revoked.size
}

test("[S13] a move to a node where the start fails interrupts the service once, and can be repeated", () => {
  const world = running()
  world.services.failing.add("2:ledger")
  move(world, 2)
  expect(interruptions(world, 25_000)).toBe(1)
  expect(world.active("ledger")).toEqual([1])
  expect(preferences(world)).toEqual([undefined, undefined, undefined])
  world.services.failing.clear()
  move(world, 2)
  expect(interruptions(world, 2_000)).toBe(1)
  expect(world.active("ledger")).toEqual([2])
  expect(preferences(world)).toEqual([2, 2, 2])
})

test("[S13] a preference outlasts a crash of the service, and a failed start on another node", () => {
  const world = running()
  move(world, 2)
  world.run(2_000)
  world.services.failing.add("1:ledger")
  world.die(2, ledger)
  world.run(2_000)
  world.command(1, { kind: "node-standby", node: nodeId(2) })
  world.run(2_000)
  expect(world.core(1).ordered.services[0]?.failures.map(({ node }) => node)).toEqual([2, 1])
  expect(preferences(world)).toEqual([2, 2, 2])
})

test.each([2, 3])(
  "[S13] [I4] beside an agent of protocol version %i, all members keep the preference",
  (max) => {
    const world = running({}, (each) => {
      each.host(3).versions = { min: 2, max }
    })
    world.services.failing.add("2:ledger")
    move(world, 2)
    world.run(3_000)
    expect(world.core(1).ordered.services[0]?.failures).toEqual([{ node: 2, count: 1 }])
    expect(preferences(world)).toEqual([2, 2, 2])
  },
)

test("[S19] a failback whose start fails is not repeated before the failure has expired", () => {
  const world = running({ failback_after_s: 2, failure_timeout_s: 20 }, (each) => {
    each.services.failing.add("1:ledger")
  })
  expect(interruptions(world, 15_000)).toBe(0)
  expect(interruptions(world, 20_000)).toBe(1)
  expect(world.active("ledger")).toEqual([2])
})
