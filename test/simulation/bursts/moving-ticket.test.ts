/** [M11] Faults while the services of a moving ticket stop. */
import { expect, test } from "vitest"
import { stopTimeOf } from "../../../protocol/configuration/stop-times.ts"
import { serviceName, siteId, ticketName } from "../../../protocol/units.ts"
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
