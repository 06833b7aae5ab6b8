/** A service that runs on all nodes, and one that is placed only where the first runs, with the real core (SPEC S29, S30). */
import { expect, test } from "vitest"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, ipService, selfLease } from "../../support/layouts.ts"
import { answerAt } from "../world/status.ts"
import { World } from "../world/world.ts"

const [proxy, web] = ["proxy", "web"]

function formed(layout: "1x2" | "1x3" = "1x3"): World {
  const services = [service(proxy, { clone: true }), service(web, { ...ipService, only_with: [proxy] })]
  const world = new World(configOf(layout, { service: services }), { seed: 4 })
  world.start()
  expect(world.runUntil(() => world.active(web).length === 1, 30_000)).toBe(true)
  world.run(1_000)
  return world
}

const statesOf = (world: World, id: number) =>
  [...(world.core(id).view?.phases ?? [])].map(
    ([member, phases]) => `${member} ${phases.get("proxy" as never)?.phase}`,
  )

test("[S29] a clone runs on all its nodes, and all members know it", () => {
  const world = formed()
  // At the start of a cluster its clones need a moment, which is no reason to page operators.
  expect(world.log.some(({ event }) => event === "service-down")).toBe(false)
  for (const id of [1, 2, 3]) expect(statesOf(world, id)).toEqual(["1 running", "2 running", "3 running"])
})

test("[S30] the service moves when its companion fails, and stays when the companion is back", () => {
  const world = formed()
  world.die(1, proxy)
  expect(world.runUntil(() => world.active(web)[0] === 2, 2_000)).toBe(true)
  world.run(10_000)
  expect(statesOf(world, 2)[0]).toBe("1 running")
  expect(world.active(web)).toEqual([2])
  expect(world.violations).toEqual([])
})

test("[S30] a service without a better node stays where it is", () => {
  const world = formed("1x2")
  world.powerOff(2)
  world.run(15_000)
  world.die(1, proxy)
  expect(world.runUntil(() => world.active(web).length === 0, 10_000)).toBe(false)
})

test("[S28] [S29] a clone on a node in standby stops after the service that needs it", () => {
  const world = formed()
  const before = world.log.length
  world.command(2, { kind: "node-standby", node: nodeId(1) })
  expect(world.runUntil(() => statesOf(world, 2)[0] === "1 stopped", 5_000)).toBe(true)
  expect(world.log.slice(before).some((line) => line.event === "service-stopped")).toBe(true)
  expect(world.runUntil(() => world.active(web)[0] === 2, 2_000)).toBe(true)
  world.command(2, { kind: "node-online", node: nodeId(1) })
  expect(world.runUntil(() => statesOf(world, 2)[0] === "1 running", 5_000)).toBe(true)
})

test("[S29] all members learn the latest reason why a clone is not running", () => {
  const world = formed()
  const reported = () => world.core(2).view?.phases.get(nodeId(1))?.get(serviceName(proxy))?.reason
  for (const reason of ["stopping for a change", "start of proxy: exit status 1"]) {
    world.event(nodeId(1), { kind: "clone-told", service: serviceName(proxy), runs: false, reason })
    expect(world.runUntil(() => reported() === reason, 2_000)).toBe(true)
  }
})

test("[S29] a command for a clone is refused with the reason", () => {
  const world = formed()
  for (const command of [
    { kind: "service-stop", service: serviceName(proxy) },
    { kind: "service-move", service: serviceName(proxy), to: nodeId(2) },
  ] as const) {
    const request = world.command(1, command)
    world.run(200)
    expect(world.answers.find((each) => each.request === request)?.result).toMatchObject({
      reason: "unknown-service",
      message: expect.stringContaining("proxy is a clone"),
    })
  }
})

test("[S29] a restart in place degrades the status of each member, and moves no service", () => {
  const world = formed()
  const statesWith = (reason: string) => {
    world.event(nodeId(1), { kind: "clone-told", service: serviceName(proxy), runs: true, reason })
    world.run(5_000)
    expect(world.active(web)).toEqual([1])
    return [1, 2].map((id) => judge(answerAt(world, id)).state)
  }
  expect(statesWith("restarting: one: not running")).toEqual(["degraded", "degraded"])
  expect(statesWith("")).toEqual(["healthy", "healthy"])
})

test("[S30] a service that cannot follow its companion degrades the status until a cleanup", () => {
  const follower = service(web, { ...ipService, only_with: [proxy], migration_threshold: 1 })
  const world = new World(configOf("1x2", { service: [service(proxy, selfLease), follower] }), { seed: 4 })
  const shown = () => [1, 2].map((id) => judge(answerAt(world, id)).kind)
  const moveProxy = (to: number): void => {
    world.command(1, { kind: "service-move", service: serviceName(proxy), to: nodeId(to) })
    world.run(15_000)
  }
  world.start()
  world.run(30_000)
  world.die(1, web)
  world.run(15_000)
  moveProxy(2)
  expect(shown()).toEqual(["healthy", "healthy"])
  moveProxy(1)
  expect([world.active(proxy), world.active(web)]).toEqual([[1], [2]])
  expect(shown()).toEqual(["degraded", "degraded"])
  world.command(1, { kind: "service-cleanup", service: serviceName(web) })
  world.run(15_000)
  expect(world.active(web)).toEqual([1])
  expect(shown()).toEqual(["healthy", "healthy"])
})
