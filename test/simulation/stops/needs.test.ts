/** Reasons for which a needed service stops, beside those in `schedules.ts`. The oracle checks the order. */
import { expect, test } from "vitest"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { findingProblems } from "../../../node-agent/status/verdict/services/findings.ts"
import { nodeId, siteId } from "../../../protocol/units.ts"
import { configOf } from "../../support/layouts.ts"
import { World } from "../world/world.ts"
import { disk, formed, move, notRestarted, shop, shopTables } from "./schedules.ts"

const cluster = (tables = shopTables()) => formed(configOf("1x3", tables))

function shopAt(world: World, id = 2) {
  const { services } = statusOf(world.core(id), localTime(world.host(id), world.now))
  const found = services.find(({ name }) => name === shop)
  if (found === undefined) throw new Error("expected the shop")
  return { ...found, problems: findingProblems(found) }
}

const reasons: Readonly<Record<string, (world: World) => unknown>> = {
  "an operator stops it": (world) => world.command(2, { kind: "service-stop", service: disk }),
  "its node goes into standby": (world) => world.command(2, { kind: "node-standby", node: nodeId(1) }),
  "its agent leaves": (world) => world.event(nodeId(1), { kind: "stop-requested" }),
  "its node becomes unable": (world) => world.obstruct(1, disk, 60_000),
  "its node loses quorum": (world) => [world.cut(1, 2), world.cut(1, 3)],
  "its agent is killed and started": (world) => [
    world.kill(1),
    world.cut(1, 2),
    world.cut(1, 3),
    world.start(1),
  ],
  "the control process is replaced meanwhile": (world) => {
    world.obstruct(1, disk, 60_000)
    world.run(500)
    world.loseControl(1)
    world.run(500)
    world.connectControl(1)
  },
}

test.each(Object.entries(reasons))("[S38] the disk stops after the shop when %s", (_, happen) => {
  const world = cluster()
  happen(world)
  world.run(12_000)
  expect(world.violations).toEqual([])
  expect([...world.host(1).running.keys()]).toEqual([])
  expect(world.active(shop)).toEqual(world.active(disk))
})

test.each([
  { nodes: ["n1", "n2"], to: 1 },
  { nodes: ["n2"], to: 2 },
])("[S38] the disk fails back only with the shop, whose nodes are $nodes", ({ nodes, to }) => {
  const world = new World(configOf("1x3", shopTables({ failback_after_s: 5 }, { nodes })))
  world.services.stopDurations.set("2:shop", 2_000)
  world.start(2, 3)
  expect(notRestarted(world, 2)).toBeUndefined()
  world.start(1)
  world.run(20_000)
  expect([world.active(disk), world.active(shop), world.violations]).toEqual([[to], [to], []])
})

test.each([{ failback_after_s: 5 }, { prefer: ["uplink"] }])(
  "[S13] the disk stays with a manual shop despite %j",
  (keys) => {
    const check = [{ name: "uplink", run: ["/usr/bin/check"], interval_ms: 200 }]
    const world = new World(configOf("1x3", { ...shopTables(keys), check }))
    world.start(2, 3)
    expect(notRestarted(world, 2)).toBeUndefined()
    world.command(2, { kind: "service-manual", service: shop })
    world.services.checks.troubles.set("2:uplink", "fails")
    world.start(1)
    world.run(20_000)
    expect([world.active(disk), world.active(shop), world.violations]).toEqual([[2], [2], []])
  },
)

test("[S38] the shop follows a disk that leaves because of a health check", () => {
  const check = [{ name: "uplink", run: ["/usr/bin/check"], interval_ms: 200 }]
  const world = cluster({ ...shopTables({ prefer: ["uplink"] }), check })
  world.services.checks.troubles.set("1:uplink", "fails")
  expect([notRestarted(world, 2), world.violations]).toEqual([undefined, []])
})

test("[S38] the disk stops after the shop when their ticket moves", () => {
  const world = formed(configOf("2x1", { ...shopTables(), fence: [] }))
  for (const { name } of world.config.tickets)
    world.command(1, { kind: "ticket-move", ticket: name, to: siteId(world.host(2).site) })
  expect([notRestarted(world, 2), world.violations]).toEqual([undefined, []])
})

test("[S38] without a fence device, the disk stays until the shop has stopped, and that is critical", () => {
  const world = cluster({ ...shopTables(), fence: [] })
  world.services.stopFailing.add("1:shop")
  move(world)
  world.run(12_000)
  expect(world.active(disk)).toEqual([1])
  expect(shopAt(world).problems).toMatchObject([{ critical: true }])
  world.services.stopFailing.clear()
  expect(notRestarted(world, 2)).toBeUndefined()
  expect([shopAt(world).problems, world.violations]).toEqual([[], []])
})

test.each(["cleanup", "time"])(
  "[S39] a service that came back is a critical fault until %s ends it",
  (end) => {
    const world = cluster()
    move(world)
    notRestarted(world, 2)
    world.startByHand(1, shop)
    world.run(1_500)
    expect(shopAt(world)).toMatchObject({ dual_active: true, down: false })
    world.run(5_000)
    expect(shopAt(world)).toMatchObject({
      findings: [{ node: "n1", kind: "came-back" }],
      problems: [{ critical: true }],
    })
    if (end === "cleanup") world.command(3, { kind: "service-cleanup", service: shop })
    world.run(end === "cleanup" ? 2_000 : 340_000)
    expect(shopAt(world).problems).toEqual([])
  },
)

test("[S39] a standby whose monitor and stop fail is no second copy, and is not fenced", () => {
  const world = cluster(shopTables({}, { proof: "operator" }))
  world.services.stopFailing.add("3:shop")
  const found = [{ service: shop, state: "unknown", epoch: undefined, reason: "exit status 1" } as const]
  world.event(nodeId(3), { kind: "control-connected", found })
  world.run(20_000)
  expect(shopAt(world)).toMatchObject({
    dual_active: undefined,
    findings: [{ node: "n3", kind: "stop-failed" }],
  })
})

test("[S39] in maintenance the status follows what the monitors find", () => {
  const world = cluster()
  world.command(1, { kind: "maintenance-on", service: shop })
  world.run(1_000)
  world.die(1, shop)
  world.startByHand(2, shop)
  world.run(2_000)
  const findings = [
    { node: "n1", kind: "not-running" },
    { node: "n2", kind: "active" },
  ]
  for (const id of [1, 3]) expect(shopAt(world, id)).toMatchObject({ state: "unknown", findings })
  world.host(2).running.delete(shop)
  world.startByHand(1, shop)
  for (const id of [1, 2]) world.event(nodeId(id), { kind: "service-as-expected", service: shop })
  world.run(2_000)
  expect(shopAt(world)).toMatchObject({ state: "running", findings: undefined })
})

test("[S39] a monitor that passes on all nodes gets no node fenced", () => {
  const world = cluster()
  for (let times = 0; times < 4; times++) {
    world.event(nodeId(3), { kind: "service-found", service: shop, isDoubtful: true })
    world.run(3_000)
  }
  expect(shopAt(world, 3).problems).toEqual([])
})

test("[S35] all members show an unconfirmed stop as a fault, also while it is repeated", () => {
  const world = cluster()
  const expected = { cause: "no-program", detail: "passes", isUncertain: true, mayRun: true } as const
  world.event(nodeId(3), { kind: "service-prechecked", service: shop, expected })
  world.services.stopDurations.set("3:shop", 3_000)
  for (let times = 0; times < 4; times++) {
    world.run(2_000)
    expect(shopAt(world).findings).toMatchObject([{ node: "n3", kind: "unconfirmed" }])
    if (times === 0) expect(shopAt(world).findings?.[0]?.detail).toBe("passes")
    if (times === 0) world.event(nodeId(3), { kind: "service-found", service: shop, isDoubtful: true })
  }
  world.event(nodeId(3), { kind: "service-prechecked", service: shop, expected: undefined })
  world.run(2_000)
  expect(shopAt(world).problems).toEqual([])
})

test.each(["stop", "move"])("[S38] the answer to a %s names the dependents", (how) => {
  const world = cluster()
  if (how === "move") move(world)
  else world.command(2, { kind: "service-stop", service: disk })
  world.run(2_000)
  expect(JSON.stringify(world.answers)).toContain("shop stops first, because it needs disk")
})
