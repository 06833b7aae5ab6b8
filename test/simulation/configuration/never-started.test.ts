/** SPEC LC8.11: the holder of a ticket changes a service that it has not started since it got the ticket. */
import { expect, test } from "vitest"
import { nodeId, serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { type Plain, service, sitesOf, witness } from "../../support/config-builder.ts"
import { apply, changeableWorld } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { statusAt } from "../world/status.ts"
import type { World } from "../world/world.ts"

const file = (version: number, ...services: readonly Plain[]): Plain => ({
  ...sitesOf({ north: 1, south: 2 }),
  ...{ version, witness, timings: calmRing, service: [service("web", selfLease), ...services] },
})
const withoutJob = file(2)
const operated = { proof: "operator" }

function started(proof: Plain): World {
  const world = changeableWorld(file(1, service("job", proof)), 1)
  world.start()
  world.run(30_000)
  expect(world.active("job")).toEqual([1])
  return world
}

function stopJob(world: World): void {
  world.command(1, { kind: "service-stop", service: serviceName("job") })
  world.run(5_000)
}

function awaitTicketAtSouth(world: World): void {
  for (let second = 0; second < 120 && !statusAt(world, 2).rights.mandates[0]?.held; second++)
    world.run(1_000)
  world.run(3_000)
  expect(statusAt(world, 2).rights.mandates).toMatchObject([{ held: true }])
}

function expectRemoval(world: World): void {
  // Node 3 is not the coordinator.
  expect(apply(world, 3, withoutJob)).toContain("version 2 is active")
  expect(world.violations).toEqual([])
}

test.each([selfLease, operated])(
  "[LC8] a stopped service is removed after a ticket move ($proof)",
  (proof) => {
    const world = started(proof)
    stopJob(world)
    world.command(1, { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") })
    awaitTicketAtSouth(world)
    expectRemoval(world)
  },
)

test.each(["returns", "is confirmed"])(
  "[LC8] after a failover, the removal waits until the owner %s",
  (end) => {
    const world = started(operated)
    stopJob(world)
    world.powerOff(1)
    awaitTicketAtSouth(world)
    expect(apply(world, 3, withoutJob)).toContain("refused: service job has to be stopped")
    if (end === "returns") world.start(1)
    else world.command(2, { kind: "fence-confirm", node: nodeId(1) })
    world.run(30_000)
    expectRemoval(world)
  },
)

test("[LC8] after a failover, the removal waits for the margin of the old owner", () => {
  const world = started({ ...selfLease, self_lease_margin_ms: 30_000 })
  stopJob(world)
  world.powerOff(1)
  awaitTicketAtSouth(world)
  expect(apply(world, 3, withoutJob)).toContain("refused: service job has to be stopped")
  world.run(40_000)
  expectRemoval(world)
})

test("[LC8] after a failover, the removal waits for an old owner that is back but cannot stop", () => {
  const world = started(operated)
  world.services.resources.troubles.set("1:job:jobd", "fails")
  stopJob(world)
  for (const other of ["south", "@witness"]) world.cut("north", other)
  awaitTicketAtSouth(world)
  world.heal()
  world.run(10_000)
  expect(apply(world, 3, withoutJob)).toContain("refused: service job has to be stopped")
  expect(world.host(1).running.has(serviceName("job"))).toBe(true)
})
