/** `quorum force` in the simulator. `npm run simulate -- --emergencies` draws more cases. */

import { describe, expect, test } from "vitest"
import { refuseLastCopy } from "../../../node-agent/cli/operator/remove-node.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf } from "../../support/layouts.ts"
import { namedEmergencies } from "../named-seeds.ts"
import { World } from "../world/world.ts"
import { drawEmergency, EmergencyRun, playEmergency, type Shape, shapes } from "./emergency.ts"

function force(world: World, id: number, ...off: readonly number[]): string | undefined {
  world.command(id, { kind: "quorum-force", off: off.map(nodeId) })
  return world.answers.at(-1)?.result.message
}

const status = (world: World, id: number) => statusOf(world.core(id), world.core(id).steppedAt)

describe.each(Object.keys(shapes) as Shape[])("%s", (shape) => {
  test("[FQ5] [FQ9] the others yield, and the force ends without a stop", () => {
    expect(playEmergency({ shape, reach: "all", isBehind: true })).toBeUndefined()
  })

  test("[FQ7] [FQ11] a side that ran all along is not stopped, and the overlap ends at the first contact", () => {
    expect(playEmergency({ shape, reach: "all", isFalse: true })).toBeUndefined()
  })

  test("[FQ8] after a reboot nothing runs until the command is repeated", () => {
    expect(playEmergency({ shape, reach: "all", reboot: "and-repeat" })).toBeUndefined()
  })
})

test("[FQ1] the command is refused unless it is needed and names exactly the silent nodes", () => {
  const { world } = new EmergencyRun({ shape: "three nodes", reach: "all" })
  expect(force(world, 3, 1)).toBe("not off, but online: n1")
  world.powerOff(1)
  world.run(15_000)
  expect(force(world, 3, 1)).toMatch(/^enough voters answer/)
  expect(status(world, 3).forceable).toBeUndefined()
  world.powerOff(2)
  world.run(4_000)
  expect(force(world, 3, 1)).toMatch(/^absent too: n2/)
  expect(force(world, 3, 1, 2)).toMatch(/^not silent for long enough: n2/)
  world.run(10_000)
  expect(status(world, 3).forceable).toEqual(["n1", "n2"])
  expect(force(world, 3, 1, 2)).toBe("quorum is forced on n3, without n1, n2")
  world.run(3_000)
  expect(force(world, 3, 1, 2)).toBe("quorum is already forced")
})

test("[FQ2] the named nodes need no confirmation, and another survivor can replace a lost anchor", () => {
  const world = new World(configOf("1x4", { service: [service("ledger", { proof: "operator" })] }))
  world.start()
  world.run(5_000)
  world.witnessUp = false
  for (const [anchor, ...off] of [
    [3, 1, 2],
    [4, 1, 2, 3],
  ] as const) {
    world.powerOff(...off)
    world.run(12_000)
    expect(world.active("ledger")).toEqual([])
    force(world, anchor, ...off)
    world.run(2_000)
    expect(world.active("ledger")).toEqual([anchor])
  }
  expect(world.violations).toEqual([])
})

test.each(["pair", "two sites"] as const)("[FQ9] %s: the witness alone ends the force", (shape) => {
  const run = new EmergencyRun({ shape, reach: "all", isBehind: true, database: "loss-accepted" })
  const { world } = run
  run.fail()
  run.force()
  const epoch = world.epochOf(2, "ledger")
  world.heal()
  world.witnessUp = true
  world.run(60_000)
  expect([status(world, 2).forced, world.arbiter.forced]).toEqual([undefined, undefined])
  expect(world.epochOf(2, "ledger")).toBe(epoch)
  // The witness now knows that node 1 lacks writes.
  world.powerOff(2)
  world.start(1)
  world.run(90_000)
  expect(world.active("ledger")).toEqual([])
  expect(world.violations).toEqual([])
})

test("[FQ8] after a lapse, the returning node's older data is not promoted", () => {
  const run = new EmergencyRun({ shape: "pair", reach: "all", isBehind: true, database: "loss-accepted" })
  run.fail()
  run.force()
  run.reboot()
  run.bringBack()
  run.world.run(30_000)
  expect(run.world.active("ledger")).toEqual([])
  const [service] = status(run.world, 1).services
  expect(service?.forked_on).toBe("n2")
  expect(service?.reason).toContain("n1 may lack writes that were made while quorum was forced on n2")
  const { self } = run.world.core(2)
  expect(() => refuseLastCopy(self, status(run.world, 1))).toThrow(/^n2 may have the only copy/)
})

test("[FQ8] after a lapse no copy is shown as in sync, and either site's data can be chosen", () => {
  for (const chosen of [1, 2]) {
    const run = new EmergencyRun({
      shape: "two sites",
      reach: "all",
      database: "loss-accepted",
      reboot: "only",
    })
    const { world } = run
    run.fail()
    run.force()
    run.reboot()
    run.bringBack()
    world.run(30_000)
    for (const id of [1, 2]) {
      const { replicas = [], site_loss } = status(world, id).services[0] ?? {}
      expect(replicas.map(({ in_sync, flaw }) => flaw ?? in_sync)).toEqual([false, false])
      expect(site_loss?.outcome).toBe("not-survived")
    }
    world.command(chosen, {
      kind: "service-accept-loss",
      service: serviceName("ledger"),
      node: nodeId(chosen),
    })
    world.runUntil(() => world.active("ledger").length > 0, 60_000)
    expect(world.active("ledger"), world.answers.at(-1)?.result.message).toEqual([chosen])
  }
})

test("[FQ10] a survivor that had dropped out is refused beside one that was in sync", () => {
  const run = new EmergencyRun({ shape: "half of four", reach: "all", database: "waits" })
  const { world } = run
  world.powerOff(3)
  world.run(30_000)
  run.fail()
  world.start(3)
  world.run(20_000)
  run.force()
  world.command(3, { kind: "service-accept-loss", service: serviceName("ledger"), node: nodeId(3) })
  expect(world.answers.at(-1)?.result.message).toMatch(/^n4 was in sync after n3 had dropped out/)
})

test("[FQ5] a site that has yielded does not count its old votes when the force ends", () => {
  expect(
    playEmergency({
      seed: 4910031,
      shape: "one node of two sites",
      reach: "nobody",
      database: "loss-accepted",
    }),
  ).toBeUndefined()
})

test.each([
  { seed: 4910106, reach: "witness", isWitnessLast: true },
  { seed: 4910124, reach: "nobody", isFalse: true, database: "loss-accepted", reboot: "and-repeat" },
] as const)("[FQ4] [FQ6] half of a site is forced, and its other half votes: %j", (emergency) => {
  expect(playEmergency({ ...emergency, shape: "one node of two sites" })).toBeUndefined()
})

test("[FQ10] a stale replica is not shown as in sync", () => {
  const run = new EmergencyRun({ shape: "pair", reach: "all", isBehind: true, database: "waits" })
  run.fail()
  run.force()
  const { replicas, acknowledged } = status(run.world, 2).services[0] ?? {}
  expect([replicas?.map(({ in_sync }) => in_sync), acknowledged]).toEqual([[false, false], undefined])
})

test.each([
  ["1x2", [2]],
  ["1x3", [2, 3]],
  ["2x1", [1]],
  ["3x1", [1, 2]],
] as const)("[FQ6] %s: a part of the cluster waits less than 2 s longer than the whole", (layout, part) => {
  const [whole = 0, cold = 0] = [[], part].map((ids) => {
    const world = new World(configOf(layout))
    world.start()
    world.run(60_000)
    world.powerOff(...world.hosts.keys())
    world.start(...ids)
    expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
    return world.now
  })
  expect(cold - whole).toBeLessThan(2_000)
})

test.each([
  ["pair", true],
  ["pair", false],
  ["two sites of two", true],
  ["two sites of two", false],
  ["three sites", true],
] as const)("[FQ12] %s, false assertion %s: the overlap ends through the witness", (shape, isFalse) => {
  const run = new EmergencyRun({ shape, reach: "nobody", isFalse, isBehind: true })
  const { world, survivors, others } = run
  run.fail()
  run.force()
  run.allowOverlap()
  world.witnessUp = true
  world.run(10_000)
  if (!isFalse) world.start(...others)
  world.run(20_000)
  expect(world.active("ledger")).toHaveLength(2)
  const [winner = 0] = world.active("ledger").filter((id) => (isFalse ? others : survivors).includes(id))
  const epoch = world.epochOf(winner, "ledger")
  run.cutOff("witness")
  expect(
    world.runUntil(() => world.active("ledger").length === 1, shapes[shape].needsWitness ? 15_000 : 45_000),
  ).toBe(true)
  world.run(30_000)
  expect([world.active("ledger"), world.epochOf(winner, "ledger"), world.violations]).toEqual([
    [winner],
    epoch,
    [],
  ])
})

test("[FQ7] a notice that was sent with the command and arrives late is refuted too", () => {
  const run = new EmergencyRun({ shape: "pair", reach: "all", isFalse: true })
  const { world } = run
  run.fail()
  const epoch = world.epochOf(1, "ledger")
  run.allowOverlap()
  world.cuts.delete("2>1")
  world.slowed.set("2>1/0", () => 1_000)
  expect(force(world, 2, 1)).toMatch(/^quorum is forced/)
  world.run(5_000)
  expect(world.epochOf(1, "ledger")).toBe(epoch)
})

test.each(namedEmergencies)("seed $seed: $why", ({ seed }) => {
  expect(playEmergency(drawEmergency(seed))).toBeUndefined()
})

test("[FQ8] a forced member restarts before it forms a ring with the restarted anchor", () => {
  expect(playEmergency({ ...drawEmergency(1798701628), isAged: true })).toBeUndefined()
})

test("[FQ5] a node that learns of the force through another greets the anchor at once", () => {
  const emergency = { seed: 1798701652, shape: "three nodes", reach: "witness", isAged: true } as const
  expect(playEmergency(emergency)).toBeUndefined()
})

test("[FQ5] [FQ11] a node yields as soon as the holder of the ticket has yielded", () => {
  expect(playEmergency({ ...drawEmergency(1798808086), isAged: true })).toBeUndefined()
})

test("[FQ5] returning nodes greet every survivor at once, so that the owner stays in the ring", () => {
  expect(playEmergency({ ...drawEmergency(1798805496), isAged: true })).toBeUndefined()
})
