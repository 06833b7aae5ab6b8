/** What the status says while a node is being fenced. */
import { expect, test } from "vitest"
import { statusOf } from "../../../node-agent/core/status.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { configOf } from "../../support/layouts.ts"
import { cutOffOwner, fencedJob } from "./fencing.ts"

test("[S41] the status gives the device's error, and names a member that may still be powered off", () => {
  const world = cutOffOwner(configOf("1x3", fencedJob), { failing: true })
  const problemsAt = (id: number) =>
    statusOf(world.core(id), localTime(world.host(id), world.now)).services[0]?.safety?.problems
  world.runUntil(() => world.core(2).fencing[0]?.outcome === "failed", 60_000)
  expect(problemsAt(2)).toEqual(["fencing of n1 failed: no answer"])
  world.heal()
  world.run(10_000)
  for (const id of [1, 2, 3])
    expect(problemsAt(id)).toEqual([expect.stringContaining("may still power off n1")])
  world.run(60_000)
  expect([1, 2, 3].flatMap(problemsAt)).toEqual([])
})
