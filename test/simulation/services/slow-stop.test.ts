/** [R13] A node that leaves waits for stops that are within their timeouts. */
import { expect, test } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { type Plain, resource, service } from "../../support/config-builder.ts"
import { apply, calmCluster, changeableWorld } from "../../support/configurations.ts"
import { configOf } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const limited = (name: string, timeout: number, more: Plain = {}): Plain =>
  service(name, { proof: "watchdog", resource: [{ ...resource(name), stop_timeout_ms: timeout }], ...more })

function cluster(version: number, ...services: readonly Plain[]): Plain {
  const plain = calmCluster(3, version, {})
  const node = (plain.node as readonly Plain[]).map((each) => ({ ...each, watchdog: { timeout_s: 5 } }))
  return { ...plain, node, service: services }
}

function started(plain: Plain): World {
  const world = changeableWorld(plain, 3)
  world.start()
  expect(world.runUntil(() => world.active("db").includes(nodeId(1)), 60_000)).toBe(true)
  world.run(1_000)
  return world
}

/** Node 1 leaves, and each of these stops takes `duration`. The services then start elsewhere. */
function expectHandover(world: World, services: readonly string[], duration: number): void {
  for (const name of services) world.services.stopDurations.set(`1:${name}`, duration)
  const from = world.now
  world.event(world.host(1).id, { kind: "stop-requested" })
  expect(world.runUntil(() => world.host(1).node === undefined, 600_000)).toBe(true)
  expect(world.now - from).toBeGreaterThan(services.length * duration)
  expect(world.runUntil(() => services.every((name) => world.active(name).includes(nodeId(2))), 3_000)).toBe(
    true,
  )
  world.run(10_000)
  expect(world.watchdogs.resets).toEqual([])
  expect(world.violations).toEqual([])
}

test("[R13] a stop of 100 s hands the service over, and the watchdog is fed meanwhile", () => {
  expectHandover(started(cluster(1, limited("db", 120_000))), ["db"], 100_000)
})

test("[R13] [S28] the timeouts of services that stop one after the other add up", () => {
  const chain = [limited("a", 40_000, { after: ["db"] }), limited("b", 40_000, { after: ["a"] })]
  const world = started(cluster(1, limited("db", 40_000), ...chain))
  expectHandover(world, ["b", "a", "db"], 39_000)
})

test("[R13] [LC8] the timeout of a service that was added live applies", () => {
  const world = started(cluster(1, limited("db", 1_000)))
  expect(apply(world, 1, cluster(2, limited("db", 1_000), limited("slow", 120_000)))).toContain("is active")
  expect(world.runUntil(() => world.active("slow").includes(nodeId(1)), 60_000)).toBe(true)
  expectHandover(world, ["slow"], 100_000)
})

test("[R13] a node whose stop keeps failing goes after 30 s and twice the timeout", () => {
  // With the watchdog as its fencing, the node would be reset before that (WD8).
  const world = started(cluster(1, limited("db", 10_000, { proof: "operator" })))
  world.services.stopFailing.add("1:db")
  world.event(world.host(1).id, { kind: "stop-requested" })
  world.run(49_000)
  expect(world.host(1).node).toBeDefined()
  expect(world.runUntil(() => world.host(1).node === undefined, 2_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[R13] an assignment that crosses the stop of its node's agent needs no fencing", () => {
  const config = configOf("1x3", { service: [service("web", { proof: "operator" })] })
  const blocked = Array.from({ length: 24 }, (_, index) => index / 2).filter((delay) => {
    const world = new World(config, { seed: 1, serviceDelay: 1 })
    world.start()
    world.runUntil(() => world.active("web").length === 1, 30_000)
    world.run(500)
    world.command(1, { kind: "node-standby", node: nodeId(1) })
    world.runUntil(() => world.active("web").length === 0, 5_000)
    world.run(delay)
    world.event(nodeId(2), { kind: "stop-requested" })
    return !world.runUntil(() => world.active("web")[0] === 3, 5_000)
  })
  expect(blocked).toEqual([])
})
