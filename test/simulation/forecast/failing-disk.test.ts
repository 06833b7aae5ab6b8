/** The forecast for a cluster with a node that cannot write, compared with what the failure then does. */

import { expect, test } from "vitest"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { service } from "../../support/config-builder.ts"
import { ipService, selfLease } from "../../support/layouts.ts"
import { replicated } from "../replicas/chaos.ts"
import { cause, probeUplinks } from "../services/forecast-trials.ts"
import { World } from "../world/world.ts"

const statusOn = (world: World, id: number) => statusOf(world.core(id), localTime(world.host(id), world.now))

function started(...layout: Parameters<typeof calmConfigOf>): World {
  const world = new World(calmConfigOf(...layout), { seed: 1 })
  world.start()
  world.run(25_000)
  probeUplinks(world)
  expect(world.active("ledger")).toEqual([1])
  return world
}

/** The simulator makes no trial writes, so their failure is reported here. */
function breakDisk(world: World, failing: number): void {
  world.host(failing).diskFull = true
  world.event(nodeId(failing), { kind: "persist-failed", write: 1, reason: "read-only file system" })
  world.run(5_000)
}

test.each([
  ["1x2", 1, "n1", "survived"],
  ["1x2", 2, "n1", "not-survived"],
  ["1x2", 1, "n2", "unknown"],
  ["1x3", 2, "n1", "unknown"],
  ["2x1", 2, "north", "not-survived"],
  ["2x2", 2, "n1", "unknown"],
  ["2x2", 4, "north", "not-survived"],
  ["3x1", 2, "north", "not-survived"],
  ["3x1", 3, "north", "not-survived"],
] as const)("[D8] %s, n%i cannot write: the loss of %s is %s", (layout, failing, lost, outcome) => {
  const world = started(layout)
  breakDisk(world, failing)
  const said = (world.core(1).view?.members ?? []).flatMap(
    (id) => statusOn(world, id).forecast?.find(({ name }) => name === lost) ?? [],
  )
  for (const failure of said.slice(0, 1)) cause(world, failure)
  world.run(60_000)
  expect(new Set(said.map(({ services }) => services[0]?.outcome))).toEqual(new Set([outcome]))
  expect(world.active("ledger")).toHaveLength(outcome === "not-survived" ? 0 : 1)
})

test("[D8] all members know of a full disk until it has space again, and the failover is still promised", () => {
  const world = started("1x2")
  for (const isFull of [true, false]) {
    world.event(nodeId(2), { kind: "persisted", write: 1, isFull })
    world.run(5_000)
    for (const { faulty_disks, forecast } of [1, 2].map((id) => statusOn(world, id))) {
      expect(faulty_disks).toEqual(isFull ? [{ node: "n2", fault: "full" }] : [])
      expect(forecast?.[0]?.services[0]?.outcome).toBe("survived")
    }
  }
})

test("[D8] no replica is promoted until the node that cannot write is shut down", () => {
  const world = new World(replicated(calmConfigOf("1x4")), { seed: 1 })
  world.start()
  world.run(8_000)
  breakDisk(world, 4)
  expect(statusOn(world, 1).forecast?.[0]?.services[0]?.outcome).toBe("not-survived")
  world.powerOff(1)
  world.run(6_000)
  expect(world.active("ledger")).toEqual([])
  world.powerOff(4)
  expect(world.runUntil(() => world.active("ledger").length === 1, 30_000)).toBe(true)
})

test("[D8] an older member gets a health entry that it can read", () => {
  const world = new World(calmConfigOf("1x2"), { seed: 1 })
  world.host(1).versions = { min: 2, max: 4 }
  world.start()
  world.run(5_000)
  breakDisk(world, 2)
  expect(world.core(1).peers.get(nodeId(2))?.health).toMatchObject({ disk: undefined })
})

const runsAtSouth = (world: World, name: string) => world.active(name).some((id) => id > 2)

test.each(["read-only", "hung"])("[D9] a survivor whose disk is %s lets the ticket go", (fault) => {
  const world = started("2x2")
  const repairedAt = world.now + 70_000
  if (fault === "hung") world.host(2).diskFreeAt = repairedAt
  else world.host(2).diskFull = true
  world.powerOff(1)
  expect(world.runUntil(() => runsAtSouth(world, "ledger"), 65_000)).toBe(true)
  world.host(2).diskFull = false
  expect(world.runUntil(() => !runsAtSouth(world, "ledger"), repairedAt + 5_000 - world.now)).toBe(false)
  expect(world.violations).toEqual([])
})

test.each([
  ["goes along if the other site can run it", { ...selfLease, nodes: ["n2", "n3"] }, 3],
  ["keeps the ticket if it can run nowhere else", { ...selfLease, nodes: ["n2"] }, 2],
  ["keeps the ticket if it needs manual fencing", { nodes: ["n2", "n3"] }, 2],
])("[D9] a service that still runs on that survivor %s", (_, keys, owner) => {
  const world = started("2x2", { service: [service("ledger", ipService), service("mail", keys)] })
  expect(world.active("mail")).toEqual([2])
  breakDisk(world, 2)
  world.powerOff(1)
  world.run(65_000)
  expect([world.active("mail"), runsAtSouth(world, "ledger")]).toEqual([[owner], owner === 3])
  expect(world.violations).toEqual([])
})
