/** What a pair with replicated data pages. */
import { expect, test } from "vitest"
import { type InstanceNote, noSpace } from "../../../node-agent/core/step/replica.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { WitnessedWorld } from "../../support/witnessed-world.ts"
import { ledger, withDatabases } from "../replicas/setup.ts"

function started(): WitnessedWorld {
  const cluster = new WitnessedWorld(withDatabases(calmConfigOf("1x2")), { seed: 1, pagesDirectly: true })
  cluster.world.start()
  cluster.run(50)
  return cluster
}

test.each([1, 2])("[A6] a clean reboot of node %i pages nobody", (id) => {
  const cluster = started()
  cluster.world.event(nodeId(id), { kind: "stop-requested" })
  cluster.run(100)
  expect(cluster.live.map(({ kind }) => kind)).toContain("service-alone")
  cluster.world.start(id)
  cluster.finish()
  expect(cluster.told).toEqual([])
})

test("[A6] a node in standby pages only if it stays away", () => {
  const cluster = started()
  cluster.world.command(1, { kind: "node-standby", node: nodeId(2) })
  cluster.run(5)
  cluster.world.powerOff(2)
  cluster.run(100)
  expect(cluster.told).toEqual([])
  cluster.wait(600)
  expect(cluster.told).toContain("trigger: service-alone service ledger")
})

test("[A6] the crash of a replica's node is not planned", () => {
  const cluster = started()
  cluster.world.powerOff(2)
  cluster.run(60)
  expect(cluster.told).toContain("trigger: service-alone service ledger")
})

test("[A23] a mirror that fills up pages a warning, then a critical alert, and resolves both", () => {
  const cluster = started()
  const show = (...notes: InstanceNote[]): void => {
    cluster.world.event(nodeId(1), { kind: "replica-told", service: ledger, told: { kind: "notes", notes } })
    cluster.run(60)
  }
  show({ topic: "room", effect: "fault", text: "its mirror is nearly full" })
  show({ topic: noSpace, effect: "fault", text: "its mirror is full" })
  expect(cluster.told).toEqual([
    "trigger: replica-fault service ledger",
    "trigger: service-full service ledger",
  ])
  expect(cluster.live.map(({ severity }) => severity)).toEqual(["warning", "critical"])
  show()
  cluster.finish()
  expect(cluster.live).toEqual([])
})
