/** A quorum epoch that has grown beyond the leap of a force is no sign of one (SPEC FQ3, FQ8). */
import { expect, test } from "vitest"
import { epochLeap } from "../../../node-agent/core/quorum/force-rules.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { acceptLoss, isActive, ledger, setAt, settled, started } from "../replicas/setup.ts"
import { statusAt } from "../world/status.ts"
import type { World } from "../world/world.ts"
import { ageing, day } from "./ages.ts"
import { today } from "./counters.ts"

const quorumEpoch = 5 * epochLeap

function oldPair(): World {
  const ages = { date: today, uptime: () => 1_000, installed: () => today - day }
  const startOf = ({ name }: { readonly name: string }) => (name === "quorum epoch" ? quorumEpoch : undefined)
  const world = started(calmConfigOf("1x2"), { ageing: ageing({ ...ages, startOf }) })
  return settled(world, () => setAt(world, 1).length === 2, 2_000)
}

test("[FQ8] records that went back to an earlier history are not shown as an undone force", () => {
  const world = oldPair()
  const snapshots = [1, 2].map((id) => world.snapshot(id, ledger))
  world.command(1, { kind: "service-stop", service: ledger })
  world.run(4_000)
  acceptLoss(world, 1)
  world.run(1_000)
  world.command(1, { kind: "service-start", service: ledger })
  expect(world.runUntil(() => isActive(world, 1), 30_000)).toBe(true)
  world.run(4_000)
  const { marks } = world.host(1)
  world.powerOff(1, 2)
  for (const snapshot of snapshots) world.revert(snapshot, "data-and-state")
  world.host(1).marks = marks
  world.start()
  world.run(10_000)
  const { acknowledged, forked_on, replicas = [] } = statusAt(world, 1).services[0] ?? {}
  expect(acknowledged).toBeDefined()
  expect(forked_on).toBeUndefined()
  expect(replicas.map(({ flaw }) => flaw)).toEqual(["rolled-back", "rolled-back"])
})

test("[FQ3] the claims of an old cluster raise the quorum epoch by one, like any others", () => {
  const world = oldPair()
  const before = world.core(2).ordered.voiceEpoch
  expect(before).toBeGreaterThanOrEqual(quorumEpoch)
  world.powerOff(1)
  expect(world.runUntil(() => isActive(world, 2), 40_000)).toBe(true)
  world.run(20_000)
  expect(world.core(2).ordered.voiceEpoch).toBe(before + 1)
  expect(world.violations).toEqual([])
})
