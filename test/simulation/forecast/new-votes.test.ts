/** [V12] The forecast while the vote of a node does not count: it is read, and then its failure is caused. */
import { expect, test } from "vitest"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { calmRing } from "../../support/calm.ts"
import { service, sitesOf } from "../../support/config-builder.ts"
import { calmCluster, change, changeableWorld, install } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { probeUplinks } from "../services/forecast-trials.ts"
import { answerAt, statusAt } from "../world/status.ts"
import type { World } from "../world/world.ts"

/** Starts the node as `join` leaves it: without a record. */
function startWithoutRecord(world: World, id: number): void {
  world.loseDisk(id)
  world.start(id)
  world.run(3_000)
  probeUplinks(world)
}

function expectForecast(world: World, lost: number, outcome: "survived" | "not-survived"): void {
  const failure = statusAt(world, 1).forecast?.find(
    ({ kind, name }) => kind === "node" && name === `n${lost}`,
  )
  world.powerOff(lost)
  world.run(30_000)
  expect(world.active("ledger").length > 0 ? "survived" : "not-survived").toBe(outcome)
  expect(failure?.outcome).toBe(outcome)
}

const moments = [
  ["before", 0, "not-survived"],
  ["after", 20_000, "survived"],
] as const

test.each(moments)("[V12] a third node has joined: %s its vote counts", (_, wait, outcome) => {
  const world = changeableWorld(calmCluster(2, 1), 5)
  world.start()
  world.run(10_000)
  expect(change(world, 1, calmCluster(3, 2))).toContain("version 2 is active")
  install(world, calmCluster(3, 2), 3)
  startWithoutRecord(world, 3)
  world.run(wait)
  for (const id of [1, 2, 3]) {
    const { kind, threats } = judge(answerAt(world, id))
    expect(kind).toBe(outcome === "survived" ? "healthy" : "degraded")
    expect(threats.some(({ text }) => text.includes("vote of n3 does not count"))).toBe(kind === "degraded")
  }
  expectForecast(world, 2, outcome)
})

test.each(moments)(
  "[V12] the ticket needs a site with a new node: %s its vote counts",
  (_, wait, outcome) => {
    const plain = { ...sitesOf({ north: 1, south: 3 }), timings: calmRing }
    const world = changeableWorld(
      {
        ...plain,
        service: [service("ledger", { ...selfLease, nodes: ["n1"] })],
        ticket: [{ name: "main", sites: ["north", "south"] }],
      },
      5,
    )
    world.start()
    world.run(20_000)
    world.kill(4)
    startWithoutRecord(world, 4)
    world.run(wait)
    expect(world.active("ledger")).toEqual([1])
    expectForecast(world, 3, outcome)
  },
)
