/** What operators are told during and after a force, and a force beside older releases. */

import { expect, test } from "vitest"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { adviceForFlaws } from "../../../node-agent/status/verdict/services/copies.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId } from "../../../protocol/units.ts"
import { ledger } from "../replicas/setup.ts"
import { answerWith } from "../world/status.ts"
import type { World } from "../world/world.ts"
import { forced, promoted } from "./course-steps.ts"
import { EmergencyRun } from "./emergency.ts"
import { ForcedCluster } from "./troubles.ts"

const database = "loss-accepted"
const status = (world: World, id: number) => statusOf(world.core(id), world.core(id).steppedAt)
const overlaps = (world: World) =>
  [1, 2].map((id) => world.core(id).recent.filter(({ kind }) => kind === "forced-overlap").length)

test.each([
  { shape: "two sites", reach: "all", isFalse: true, isBehind: true, database, expected: 1 },
  { shape: "two sites", reach: "all", isFalse: true, reboot: "only", database, expected: 1 },
  { shape: "pair", reach: "all", isFalse: true, reboot: "only", expected: 1 },
  { shape: "two sites", reach: "nobody", expected: 1 },
  { shape: "pair", reach: "nobody", expected: 1 },
  { shape: "pair", reach: "all", reboot: "only", database, expected: 0 },
  { shape: "two sites", reach: "witness", reboot: "only", expected: 0 },
] as const)("[FQ13] both sides warn of an overlap, and only of one that happened: %j", (emergency) => {
  const run = new EmergencyRun({ ...emergency, hasWallClocks: true })
  const { world } = run
  run.fail()
  run.force()
  if ("reboot" in emergency) run.reboot()
  run.bringBack()
  world.run(20_000)
  expect(overlaps(world)).toEqual([emergency.expected, emergency.expected])
  expect([1, 2].flatMap((id) => world.core(id).durable.state.forceNews ?? [])).toEqual([])
  expect(world.log.filter(({ event }) => event === "writes-missing")).toEqual([])
})

test.each([true, false])("[FQ13] a restarted primary tells by its marks whether it was on: %s", (isFalse) => {
  const run = new EmergencyRun({ shape: "pair", reach: "all", isFalse, database, hasWallClocks: true })
  const { world } = run
  run.fail()
  run.force()
  if (isFalse) world.powerOff(1)
  run.cutOff("nodes")
  world.start(1)
  world.run(10_000)
  expect(overlaps(world)).toEqual(isFalse ? [1, 1] : [0, 0])
})

test("[FQ10] the survivors' positions are shown before a loss is accepted", () => {
  const run = new EmergencyRun({ shape: "two sites of two", reach: "all", database: "waits" })
  run.fail()
  run.force()
  const survivor = { role: "waiting", position: expect.stringContaining("in epoch") }
  expect(status(run.world, 4).services[0]?.replicas?.slice(2)).toMatchObject([survivor, survivor])
})

test("[FQ8] after a repeated force at two sites, the status names both histories and accept-loss", () => {
  const cluster = promoted(forced(new ForcedCluster([1, 1], "database"), 2, 1), 2)
  cluster.reboot(2)
  const found = forced(cluster, 2, 1).status(2)
  expect(found.services[0]?.reason).toMatch(/^n2 may have taken writes under a forced quorum, .* of n1;/)
  const [first] = judge(answerWith(found)).not_running
  expect(first?.fix).toContain("accept-loss ledger")
  expect(first?.fix).not.toContain("has all writes")
})

test("[RS17] accept-loss is advised when all in-sync nodes were removed", () => {
  const replicas = [{ node: "b1", role: "waiting", in_sync: false }] as const
  expect(JSON.stringify(adviceForFlaws("db", { replicas, last_primary: "a1" }))).toContain(
    "accept-loss db b1",
  )
  expect(adviceForFlaws("db", { replicas })).toBeUndefined()
})

test.each(["pair", "two sites"] as const)("[FQ1] %s: refused if the absent agent is of 0.3.0", (shape) => {
  const run = new EmergencyRun({ shape, reach: "all" })
  const { world } = run
  world.powerOff(1)
  world.host(1).versions = { min: 2, max: 4 }
  world.start(1)
  world.run(20_000)
  run.fail()
  expect(() => run.force()).toThrow("not known to run 0.4.0 or later: n1")
  run.reboot()
  expect(() => run.force()).toThrow("not known to run 0.4.0 or later: n1")
})

test.each(["pair", "two sites"] as const)("[FQ1] %s: refused until the witness is upgraded", (shape) => {
  const run = new EmergencyRun({ shape, reach: "all" })
  const { world } = run
  world.witness.relaysForce = false
  world.powerOff(1, 2)
  world.start()
  world.run(40_000)
  run.fail()
  run.reboot()
  expect(() => run.force()).toThrow("not known to run 0.4.0 or later: the witness")
  world.witness.relaysForce = true
  run.bringBack()
  world.run(40_000)
  run.fail()
  run.force()
})

test("[FQ10] a coordinator that has rebooted under the force moves a database without a second accept-loss", () => {
  const cluster = promoted(forced(new ForcedCluster([2, 2], "database"), 4, 1, 2), 4)
  cluster.reboot(3)
  cluster.run(20)
  expect(cluster.world.core(4).view?.coordinator).toBe(3)
  for (const to of [3, 4]) {
    cluster.give(4, { kind: "service-move", service: ledger, to: nodeId(to) })
    cluster.run(10)
    expect(cluster.owners).toEqual([to])
  }
  expect(cluster.world.violations).toEqual([])
})

test.each([
  { sizes: [2, 2], chosen: 3 },
  { sizes: [4], chosen: 4 },
])(
  "[FQ8] if the primary reboots beside the anchor, the advised accept-loss helps: %j",
  ({ sizes, chosen }) => {
    const cluster = promoted(forced(new ForcedCluster(sizes, "database"), 4, 1, 2), 3)
    cluster.reboot(3)
    cluster.run(25)
    for (const id of [3, 4]) {
      const found = cluster.status(id)
      const [outage] = judge(answerWith(found)).not_running
      expect(outage?.text).toContain("n4 has the data of a forced quorum")
      expect(outage?.fix).toContain("quorumbeat service accept-loss ledger NODE")
      const comparable = { role: "waiting", position: expect.stringContaining("in epoch") }
      expect(found.services[0]?.replicas?.slice(2)).toMatchObject([comparable, comparable])
    }
    expect(promoted(cluster, chosen).owners).toEqual([chosen])
    expect(cluster.world.violations).toEqual([])
  },
)

test("[FQ9] [FQ10] the force ends under a rebooted coordinator, although the other site has lost its state", () => {
  const cluster = promoted(forced(new ForcedCluster([2, 2], "database"), 4, 1, 2), 4)
  const { world } = cluster
  cluster.reboot(3)
  cluster.run(20)
  expect(world.core(4).view?.coordinator).toBe(3)
  for (const id of [1, 2]) world.loseDisk(id)
  world.start(1, 2)
  cluster.run(60)
  expect(cluster.ids.filter((id) => cluster.status(id).forced !== undefined)).toEqual([])
  expect(cluster.owners).toEqual([4])
  expect(world.violations).toEqual([])
})
