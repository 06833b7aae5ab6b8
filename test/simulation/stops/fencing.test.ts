/** What the status says while a node is being fenced. */

import { expect, test } from "vitest"
import { statusOf } from "../../../node-agent/core/status.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { nodeId, serviceName, ticketName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf } from "../../support/layouts.ts"
import { World } from "../world/world.ts"
import { cutOffOwner, fencedJob } from "./fencing.ts"

test("[S41] the status gives the device's error, and names a member that may still be powered off", () => {
  const world = cutOffOwner(configOf("1x3", fencedJob), { failing: true })
  const problemsAt = (id: number) =>
    statusOf(world.core(id), localTime(world.host(id), world.now)).services[0]?.safety?.problems
  world.runUntil(() => world.core(2).fencing[0]?.outcome === "failed", 60_000)
  expect(problemsAt(2)).toEqual(["fencing of n1 failed: no answer"])
  world.heal()
  world.run(10_000)
  for (const id of [1, 2, 3])
    expect(problemsAt(id)).toEqual([expect.stringContaining("may still power off n1")])
  world.run(60_000)
  expect([1, 2, 3].flatMap(problemsAt)).toEqual([])
})

test("[S42] a node learns from its peers that its plug is wrong, also in the next membership", () => {
  const world = running(configOf("1x3", fencedJob))
  const safety = () => statusOf(world.core(1), localTime(world.host(1), world.now)).services[0]?.safety
  const check = (problem: string | undefined): void => {
    world.event(nodeId(2), { kind: "fence-device-checked", device: "power", node: nodeId(1), problem })
    world.run(2_000)
  }
  const wrong = { grade: "operator-only", problems: [expect.stringMatching(/of n1 .* on n2/)] }
  check("no such plug")
  expect(safety()).toMatchObject(wrong)
  world.powerOff(3)
  world.run(10_000)
  expect(safety()).toMatchObject(wrong)
  check(undefined)
  expect(safety()).toMatchObject({ grade: "fence-device", problems: [] })
})

test.each(["heard", "silent"])("[S39] a standby site fences a recurring stray, with the owner %s", (how) => {
  const { world, owner, home, standby } = twoSites()
  const [stray = 0] = standby
  if (how === "silent") for (const a of home) for (const b of standby) world.cut(a, b)
  for (let times = 0; times < 3; times++) {
    world.run(10_000)
    expect(world.host(stray).node).toBeDefined()
    world.startByHand(stray, serviceName("job"))
  }
  expect(world.runUntil(() => world.host(stray).node === undefined, 60_000)).toBe(true)
  expect(world.active("job")).toEqual([owner])
})

test("[S41] a site that regains its ticket starts nothing under the other site's call", () => {
  const { world, home, standby } = twoSites(60_000)
  const [caller = 0] = standby
  for (const id of home) world.powerOff(id)
  expect(world.runUntil(() => world.core(caller).fenceCalls.length === 3, 120_000)).toBe(true)
  world.start(...home)
  world.run(8_000)
  const [back = 0] = home
  const ticket = ticketName("main")
  world.command(caller, { kind: "ticket-move", ticket, to: world.core(back).self.site })
  expect(world.runUntil(() => world.core(back).tickets.get(ticket)?.epoch !== 0, 15_000)).toBe(true)
  world.run(2_000)
  for (const id of standby) world.command(back, { kind: "fence-confirm", node: nodeId(id) })
  world.run(5_000)
  expect(world.active("job")).toEqual([])
})

function running(config: ReturnType<typeof configOf>, fenceDelay = 500): World {
  const world = new World(config, { seed: 3, fenceDelay })
  world.start()
  expect(world.runUntil(() => world.active("job").length > 0, 60_000)).toBe(true)
  world.run(5_000)
  return world
}

function twoSites(fenceDelay?: number) {
  const { nodes } = configOf("2x3")
  const fence = [{ name: "power", agent: "fence_apc", nodes: nodes.map(({ name }) => name) }]
  const tables = { ...fencedJob, service: [service("job", { proof: "operator" })], fence }
  const world = running(configOf("2x3", tables), fenceDelay)
  const [owner = 0] = world.active("job")
  const ids = nodes.map(({ id }) => id)
  const home = ids.filter((id) => world.core(id).self.site === world.core(owner).self.site)
  return { world, owner, home, standby: ids.filter((id) => !home.includes(id)) }
}
