/** What the sites make of the faults of pointers (SPEC PT7, PT8). */
import { expect, test } from "vitest"
import { pointerMetrics } from "../../../node-agent/control/metrics/pointer-metrics.ts"
import { heartbeatWith } from "../../../node-agent/core/link/site-messages.ts"
import { asciiJson } from "../../../node-agent/core/step/json.ts"
import type { PointerState } from "../../../node-agent/core/step/pointer.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { pointerProblems } from "../../../node-agent/status/verdict/services/pointers.ts"
import { frameLimits } from "../../../protocol/frames/frame.ts"
import { nodeId, serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import { resource } from "../../support/config-builder.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const service = serviceName("ledger")
const route = { kind: "command", name: "route", pointer: true, start: ["/opt/set"], monitor: ["/opt/check"] }

function started(): World {
  const ledger = { name: service, ...selfLease, resource: [resource("daemon"), route] }
  const world = new World(configOf("2x2", { service: [ledger] }), { seed: 1 })
  world.start()
  runsOn(world, 1)
  return world
}

function runsOn(world: World, id: number): void {
  world.runUntil(() => world.active(service).includes(nodeId(id)), 60_000)
  world.run(3_000)
  expect(world.active(service)).toEqual([id])
}

function tell(world: World, id: number, state: PointerState, reason?: string): void {
  const failure = reason === undefined ? undefined : { pointer: "route", reason }
  world.event(nodeId(id), { kind: "pointers-checked", service, state, failure })
  world.run(3_000)
}

const status = (world: World, id: number) => statusOf(world.core(id), localTime(world.host(id), world.now))
const problems = (world: World, id: number) =>
  status(world, id)
    .services.flatMap(pointerProblems)
    .map(({ text }) => text)
const alerts = (world: World, id: number) =>
  status(world, id)
    .events.map(({ kind }) => kind)
    .filter((kind) => kind.startsWith("pointer-"))
const metrics = (world: World, id: number) =>
  pointerMetrics(status(world, id)).map(({ samples }) => samples[0]?.value)

test("[PT7] a wrong pointer shows on all nodes until it is repaired, despite new rings and control processes", () => {
  const world = started()
  tell(world, 1, "wrong")
  tell(world, 1, "wrong", "API down")
  const text = `service ledger runs on ${world.core(1).self.name}, but pointer route is not confirmed: API down`
  for (const id of [1, 2, 3, 4]) expect(problems(world, id)).toEqual([text])
  expect(metrics(world, 4)).toEqual([1, 0])
  world.loseControl(1)
  world.run(1_000)
  world.connectControl(1)
  world.kill(2)
  world.run(10_000)
  runsOn(world, 1)
  for (const id of [1, 3]) expect(problems(world, id)).toEqual([text])
  expect(alerts(world, 1)).toEqual(["pointer-right", "pointer-wrong"])
  tell(world, 1, "wrong")
  for (const id of [1, 3]) expect(problems(world, id)).toEqual([])
  expect(alerts(world, 1)).toEqual(["pointer-right", "pointer-wrong", "pointer-right"])
})

test("[PT7] the alert ends when the service moves, and a new owner reports its first success", () => {
  const world = started()
  tell(world, 1, "wrong", "ü".repeat(1_000))
  world.command(1, { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") })
  runsOn(world, 3)
  tell(world, 1, "wrong", "a report that comes after the stop")
  expect(alerts(world, 1)).toEqual(["pointer-wrong", "pointer-right"])
  for (const id of [1, 3]) expect(problems(world, id)).toEqual([expect.stringContaining("last time")])
  tell(world, 3, "wrong")
  tell(world, 3, "wrong")
  expect(alerts(world, 3)).toEqual(["pointer-right"])
})

test("[PT3] [PT8] a node without access is named at both sites, and still takes over", () => {
  const world = started()
  tell(world, 3, "unable", "REFUSED")
  const { name } = world.core(3).self
  const text = `clients would not follow service ledger to ${name}, which cannot set pointer route: REFUSED`
  for (const id of [1, 2, 3, 4]) expect(problems(world, id)).toEqual([text])
  expect(metrics(world, 1)).toEqual([0, 1])
  expect(status(world, 3).services[0]).toMatchObject({ unable: [], standby_site: { node: "n4" } })
  tell(world, 4, "unable", "REFUSED")
  expect(status(world, 3).services[0]?.standby_site).toEqual({ readiness: "not-ready", reason: text })
  world.kill(1, 2)
  runsOn(world, 3)
  tell(world, 4, "unable")
  tell(world, 3, "unable")
  expect(problems(world, 4)).toEqual([])
  expect(alerts(world, 3)).toEqual(["pointer-unable", "pointer-able"])
})

test("[PT8] a heartbeat that has no room for all faults keeps at least one", () => {
  const base = { site: siteId("south"), checksum: "0", version: 1, confirmed: true, members: [], tickets: [] }
  const all = Array.from({ length: 32 }, (_, position) => position)
  const reason = "ü".repeat(60)
  const services = all.map((of) => ({ readiness: "not-ready", cause: "unable", reason, of: [of] }) as const)
  const faults = all.map(
    (of) => ({ of, node: nodeId(3), state: "unable", pointer: "route", reason }) as const,
  )
  const heartbeat = heartbeatWith({ kind: "heartbeat", ...base }, [], { services }, undefined, faults)
  expect(asciiJson(heartbeat).length).toBeLessThanOrEqual(frameLimits.textBytes)
  expect(heartbeat).toHaveProperty("pointers.0.of", 0)
  expect(heartbeat).toHaveProperty("standby.services.0.of", [0])
})
