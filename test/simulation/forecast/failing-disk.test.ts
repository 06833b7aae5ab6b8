/** The forecast for a cluster with a node that cannot write, compared with what the failure then does. */

import { expect, test } from "vitest"
import { statusOf } from "../../../node-agent/core/status.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { cause, probeUplinks } from "../services/forecast-trials.ts"
import { World } from "../world/world.ts"

const statusOn = (world: World, id: number) => statusOf(world.core(id), localTime(world.host(id), world.now))

function started(layout: Parameters<typeof calmConfigOf>[0]): World {
  const world = new World(calmConfigOf(layout), { seed: 1 })
  world.start()
  world.run(25_000)
  probeUplinks(world)
  expect(world.active("ledger")).toEqual([1])
  return world
}

test.each([
  ["1x2", 1, "n1", "survived"],
  ["1x2", 2, "n1", "not-survived"],
  ["1x2", 1, "n2", "unknown"],
  ["1x3", 2, "n1", "unknown"],
  ["2x1", 2, "north", "not-survived"],
  ["2x2", 2, "n1", "not-survived"],
  ["2x2", 4, "north", "not-survived"],
  ["3x1", 2, "north", "not-survived"],
  ["3x1", 3, "north", "not-survived"],
] as const)("[D8] %s, n%i cannot write: the loss of %s is %s", (layout, failing, lost, outcome) => {
  const world = started(layout)
  world.host(failing).diskFull = true
  world.event(nodeId(failing), { kind: "persist-failed", write: 1, reason: "read-only file system" })
  world.run(5_000)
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
