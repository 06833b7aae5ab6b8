/** What nodes expect of a start, and what their site and the other sites make of it (SPEC S31). */
import { expect, test } from "vitest"
import { heartbeatWith } from "../../../node-agent/core/link/site-messages.ts"
import { asciiJson } from "../../../node-agent/core/step/json.ts"
import type { ExpectedObstacle } from "../../../node-agent/core/step/obstacle.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { frameLimits } from "../../../protocol/frames/frame.ts"
import { nodeId, serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import { configOf, type LayoutName } from "../../support/layouts.ts"
import { statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"

const missing: ExpectedObstacle = { cause: "no-program", detail: "/opt/ledger cannot be run" }

function started(layout: LayoutName, keys: Partial<ServiceConfig> = {}): World {
  const config = configOf(layout)
  const services = config.services.map((each) => ({ ...each, ...keys }))
  const world = new World({ ...config, services }, { seed: 1 })
  world.start()
  runsOn(world, 1)
  world.run(3_000)
  return world
}

function runsOn(world: World, id: number): void {
  world.runUntil(() => world.active("ledger").includes(nodeId(id)), 60_000)
  expect(world.active("ledger")).toEqual([id])
}

function precheck(world: World, id: number, expected: ExpectedObstacle | undefined): void {
  world.event(nodeId(id), { kind: "service-prechecked", service: serviceName("ledger"), expected })
  world.run(3_000)
}

const status = (world: World, id: number): NodeStatus => statusAt(world, id)

const south = (world: World) => status(world, 1).sites.find(({ name }) => name === "south")
const nameOf = (world: World, id: number): string => world.core(id).self.name

function moveSouth(world: World) {
  const request = world.command(1, { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") })
  world.run(1_000)
  return world.answers.find((each) => each.request === request)?.result
}

test("[S31] a node that expects an obstacle is passed over, also by a new membership", () => {
  const world = started("1x3")
  precheck(world, 2, missing)
  expect(status(world, 1).outlook?.[0]?.next_node).toBe(nameOf(world, 3))
  expect(status(world, 1).services[0]?.unable).toEqual([
    { node: nameOf(world, 2), ...missing, expected: true },
  ])
  world.kill(1)
  runsOn(world, 3)
})

test.each(["1x2", "2x1"] as const)("[S31] %s: a precheck that is wrong prevents no takeover", (layout) => {
  const world = started(layout)
  precheck(world, 2, missing)
  world.kill(1)
  runsOn(world, 2)
})

test("[S31] heartbeats name the node that would take over, or why none would", () => {
  const world = started("2x2")
  const [third, fourth] = [nameOf(world, 3), nameOf(world, 4)]
  expect(south(world)?.takeover).toEqual([{ service: "ledger", readiness: "ready", node: third }])
  precheck(world, 3, missing)
  expect(south(world)?.takeover).toEqual([{ service: "ledger", readiness: "ready", node: fourth }])
  precheck(world, 4, missing)
  const reason = `${third} is unable: ${missing.detail}, ${fourth} is unable: ${missing.detail}`
  expect(south(world)?.takeover).toEqual([{ service: "ledger", readiness: "not-ready", reason }])
  expect(status(world, 4).services[0]?.standby_site).toEqual({ readiness: "not-ready", reason })
  expect(moveSouth(world)).toMatchObject({ kind: "refused", message: expect.stringContaining(reason) })
  precheck(world, 4, undefined)
  expect(moveSouth(world)).toMatchObject({ kind: "done" })
  runsOn(world, 4)
})

test("[S31] an obstacle that is uncertain is unknown, and refuses no move", () => {
  const world = started("2x1")
  precheck(world, 2, { ...missing, isUncertain: true })
  expect(south(world)?.takeover).toMatchObject([{ readiness: "unknown" }])
  expect(status(world, 2).services[0]?.unable).toEqual([])
  expect(moveSouth(world)).toMatchObject({ kind: "done" })
})

test("[S31] a service that is down may move to a site that expects an obstacle", () => {
  const world = started("2x1")
  precheck(world, 2, missing)
  world.obstruct(1, "ledger", 600_000)
  world.run(3_000)
  expect(moveSouth(world)).toMatchObject({ kind: "done" })
  runsOn(world, 2)
})

test.each<Partial<ServiceConfig>>([{}, { replicas: true, otherSites: "in-sync" }])(
  "[S31] `service stop` gets a ticket past a precheck that is wrong: %o",
  (keys) => {
    const world = started("2x1", keys)
    const service = serviceName("ledger")
    world.run(8_000)
    precheck(world, 2, missing)
    expect(moveSouth(world)).toMatchObject({ kind: "refused" })
    world.command(1, { kind: "service-stop", service })
    world.run(3_000)
    expect(moveSouth(world)).toMatchObject({ kind: "done" })
    world.run(8_000)
    expect(world.active(service)).toEqual([])
    world.command(2, { kind: "service-start", service })
    runsOn(world, 2)
    world.run(8_000)
    expect(status(world, 1).services[0]?.standby_site?.readiness).toBe("ready")
    expect(world.violations).toEqual([])
  },
)

test("[S31] `service stop` does not get a ticket to replicas that may lack writes", () => {
  const world = started("2x1", { replicas: true })
  precheck(world, 2, missing)
  world.command(1, { kind: "service-stop", service: serviceName("ledger") })
  world.run(3_000)
  expect(moveSouth(world)).toMatchObject({ kind: "refused", message: expect.stringContaining("no replica") })
})

test("[S31] a site that could not run the services leaves a vacant ticket to one that could", () => {
  const world = started("3x1")
  precheck(world, 2, missing)
  world.kill(1)
  runsOn(world, 3)
})

test("[S31] a heartbeat that has no room for all answers keeps those that are not ready", () => {
  const base = { site: siteId("south"), checksum: "0", version: 1, confirmed: true, members: [], tickets: [] }
  const services = Array.from({ length: 32 }, (_, position) =>
    position < 29
      ? ({ readiness: "ready", node: nodeId(position + 1), of: [position] } as const)
      : ({ readiness: "not-ready", cause: "unable", reason: "ü".repeat(500), of: [position] } as const),
  )
  const heartbeat = heartbeatWith({ kind: "heartbeat", ...base }, [[0, 1]], { services })
  expect(asciiJson(heartbeat).length).toBeLessThanOrEqual(frameLimits.textBytes)
  const kept = heartbeat.kind === "heartbeat" ? heartbeat.standby?.services.flatMap(({ of }) => of) : []
  expect(kept?.slice(0, 3)).toEqual([29, 30, 31])
  expect(heartbeat).toMatchObject({ active: [[0, 1]] })
})

test("a site whose owner lost power and returned is ready, and forecasts nothing for that node", () => {
  const world = started("2x2")
  // Its neighbour keeps the assignment, and the site loses the ticket.
  for (const other of [3, 4, "@witness"] as const) world.cut(2, other)
  world.powerOff(1)
  runsOn(world, 3)
  world.heal()
  world.start(1)
  world.run(10_000)
  expect(status(world, 1).services[0]?.standby_site).toMatchObject({ readiness: "ready" })
  expect(status(world, 1).outlook ?? []).toEqual([])
})

test.each(["1x2", "2x1"] as const)(
  "[S31] %s: a successor on which the service has failed is unknown until the cleanup",
  (layout) => {
    const world = started(layout)
    const ledger = serviceName("ledger")
    const moveTo = (id: number, from: number) => {
      const to = world.core(id).self
      world.command(
        from,
        layout === "2x1"
          ? { kind: "ticket-move", ticket: ticketName("main"), to: to.site }
          : { kind: "service-move", service: ledger, to: to.id, once: true },
      )
      runsOn(world, id)
      world.run(3_000)
    }
    const withoutOwner = () => status(world, 1).forecast?.find(({ name }) => name === nameOf(world, 1))
    moveTo(2, 1)
    world.die(2, "ledger")
    world.run(3_000)
    moveTo(1, 2)
    // The backoff is over.
    world.run(30_000)
    expect(withoutOwner()).toMatchObject({
      outcome: "unknown",
      services: [{ reason: expect.stringContaining(`ledger has failed on ${nameOf(world, 2)}`) }],
    })
    world.command(2, { kind: "service-cleanup", service: ledger })
    world.run(3_000)
    expect(withoutOwner()?.outcome).toBe("survived")
  },
)

test("[S31] a vacant ticket is also left to a site that is not certain to run the services", () => {
  const world = started("3x1")
  precheck(world, 2, missing)
  precheck(world, 3, { ...missing, isUncertain: true })
  world.kill(1)
  runsOn(world, 3)
})

test.each([
  ["service-stop", "an operator stopped it at south"],
  ["service-manual", "an operator has to start it at south (mode manual)"],
] as const)("[O7] a ticket move warns of a running service after %s at the other site", (kind, reason) => {
  const world = started("2x1")
  world.keepSettingsPerSite()
  world.command(2, { kind, service: serviceName("ledger") })
  world.run(3_000)
  expect(moveSouth(world)?.message).toBe(`ticket-move is ordered; ledger will not start there: ${reason}`)
})

test.each(["1x2", "2x1"] as const)(
  "[S31] %s: a doubt about a service extends to those that wait for it",
  (layout) => {
    const config = configOf(layout)
    const services = config.services.flatMap((each) => [
      each,
      { ...each, name: serviceName("app"), onlyWith: [each.name] },
    ])
    const world = new World({ ...config, services }, { seed: 1 })
    world.start()
    runsOn(world, 1)
    world.run(30_000)
    const outcomes = () =>
      status(world, 1)
        .forecast?.find(({ name }) => name === nameOf(world, 1))
        ?.services.map(({ outcome }) => outcome)
    expect(outcomes()).toEqual(["survived", "survived"])
    precheck(world, 2, { ...missing, isUncertain: true })
    expect(outcomes()).toEqual(["unknown", "unknown"])
  },
)
