/** [M11] Faults while the services of a moving ticket stop. */
import { expect, test } from "vitest"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { findingProblems } from "../../../node-agent/status/verdict/services/findings.ts"
import { stopTimeOf } from "../../../protocol/configuration/stop-times.ts"
import { nodeId, serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, ipService } from "../../support/layouts.ts"
import { newCluster, Watched } from "./watched.ts"

const move = { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") } as const

const isAtSouth = (world: Watched) => world.active("ledger").some((id) => world.host(id).site === "south")

const endlessStops: Readonly<Record<string, (world: Watched) => void>> = {
  "the control process is missing": (world) => world.loseControl(1),
  "a stop is never answered": (world) => world.services.stopDurations.set("1:ledger", 86_400_000),
  "a dependent without an assignment does not stop": (world) => {
    world.command(1, { kind: "service-stop", service: serviceName("app") })
    world.run(2_000)
    world.services.stopFailing.add("1:app")
    world.startByHand(1, "app")
    world.run(20_000)
  },
}

test.each(Object.entries(endlessStops))("[M11] a moving ticket expires if %s", (_, fault) => {
  const app = service("app", { after: ["db"], only_with: ["db"] })
  const config = configOf("2x1", {
    ...newCluster,
    service: [service("ledger", ipService), service("db"), app],
  })
  const world = new Watched(config)
  fault(world)
  world.command(1, move)
  expect(world.runUntil(() => isAtSouth(world), stopTimeOf(config.services) + 45_000)).toBe(true)
  expect(world.problem).toBeUndefined()
})

test("[M11] a moving ticket waits for a stop that a restarted agent finishes", () => {
  const world = new Watched(configOf("2x3", newCluster))
  world.services.stopDurations.set("1:ledger", 17_000)
  world.command(1, move)
  world.run(1_000)
  world.kill(1)
  world.start(1)
  expect(world.runUntil(() => isAtSouth(world), 40_000)).toBe(true)
  expect([[...world.host(1).running.keys()], world.problem]).toEqual([[], undefined])
})

/** `app` needs `db`, and both need an operator for a failover. `db` starts after `ledger`, which has the gate. */
function chain(layout: "2x1" | "2x3" = "2x1"): Watched {
  const app = service("app", { after: ["db"], only_with: ["db"] })
  const services = [service("ledger", ipService), service("db", { after: ["ledger"] }), app]
  return new Watched(configOf(layout, { ...newCluster, service: services }))
}

const owners = (world: Watched) => ["ledger", "db", "app"].flatMap((name) => world.active(name))

const faultsAt = (world: Watched, id: number) =>
  statusOf(world.core(id), localTime(world.host(id), world.now)).services.flatMap(findingProblems)

test("[M11] a failed stop does not end the wait for the other services", () => {
  const world = chain()
  world.services.stopFailing.add("1:app")
  world.services.stopDurations.set("1:ledger", 25_000)
  world.command(1, move)
  expect(world.runUntil(() => isAtSouth(world), 60_000)).toBe(true)
  expect([[...world.host(1).running.keys()].sort(), world.problem]).toEqual([["app", "db"], undefined])
})

test("[M11] the next site shows a service that has not stopped at the old one", () => {
  const world = chain()
  world.services.stopFailing.add("1:ledger")
  world.command(1, move)
  expect(world.runUntil(() => isAtSouth(world), 60_000)).toBe(true)
  world.run(2_000)
  expect(faultsAt(world, 2)).toMatchObject([
    { text: expect.stringContaining("ledger has not stopped at site north") },
  ])
  world.services.stopFailing.clear()
  world.run(40_000)
  expect(faultsAt(world, 2)).toEqual([])
})

test.each(["nothing else", "a cut WAN"])("[M11] a late stop needs no fencing after %s", (fault) => {
  const world = chain()
  world.services.stopFailing.add("1:app")
  world.command(1, move)
  world.run(30_000)
  if (fault === "a cut WAN") world.cut("north", "south")
  world.run(3_000)
  expect([...world.host(2).running.keys()]).toEqual(["ledger"])
  world.services.stopFailing.clear()
  world.run(40_000)
  world.heal()
  world.run(5_000)
  expect([owners(world), world.problem]).toEqual([[2, 2, 2], undefined])
})

test.each([
  ["app", { kind: "node-standby", node: nodeId(2) }, { kind: "node-online", node: nodeId(2) }],
  ["ledger", { kind: "node-standby", node: nodeId(2) }, { kind: "node-online", node: nodeId(2) }],
  [
    "ledger",
    { kind: "maintenance-on", service: undefined, isLocal: true },
    { kind: "maintenance-off", service: undefined, isLocal: true },
  ],
] as const)("[M11] while %s stops, %o at the next site cancels the move", (slow, command, undo) => {
  const world = chain()
  world.services.stopDurations.set(`1:${slow}`, 6_000)
  for (const _ of ["once", "again"]) {
    world.command(1, move)
    world.run(5_800)
    world.command(2, command)
    world.run(1_250)
    expect(owners(world)).toEqual([1, 1, 1])
    world.command(2, undo)
    world.run(200)
  }
  expect(world.log.filter(({ event }) => event === "ticket-move-cancelled")).toHaveLength(2)
  world.command(1, move)
  world.run(10_000)
  expect([owners(world), world.problem]).toEqual([[2, 2, 2], undefined])
})

test("[M11] [S17] maintenance cancels a move", () => {
  const world = chain()
  world.services.stopDurations.set("1:app", 6_000)
  world.command(1, move)
  world.run(1_000)
  world.command(1, { kind: "maintenance-on", service: serviceName("db") })
  expect(world.runUntil(() => !world.host(1).running.has(serviceName("db")), 20_000)).toBe(false)
  expect(world.answers.at(-1)?.result.message).toContain("this cancels the move of ticket main")
  world.command(1, { kind: "maintenance-off", service: serviceName("db") })
  world.run(10_000)
  expect([owners(world), world.problem]).toEqual([[1, 1, 1], undefined])
})

test("[M11] a stop that a restarted agent finishes needs no fencing", () => {
  const world = chain("2x3")
  world.services.stopDurations.set("1:app", 5_000)
  world.command(1, move)
  world.run(1_000)
  world.kill(1)
  world.start(1)
  world.runUntil(() => owners(world).join() === "4,4,4", 40_000)
  expect([owners(world), world.problem]).toEqual([[4, 4, 4], undefined])
})
