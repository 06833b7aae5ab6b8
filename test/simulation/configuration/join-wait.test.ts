/** What a join waits for, compared with what the simulated cluster answers to the change at that moment. */
import { expect, test } from "vitest"
import type { Step } from "../../../node-agent/cli/config/steps.ts"
import { awaitedAt } from "../../../node-agent/cli/joining/awaited.ts"
import { accepted, type Plain, parse, witness } from "../../support/config-builder.ts"
import { apply, calmCluster, change, changeableWorld, install } from "../../support/configurations.ts"
import { statusAt } from "../world/status.ts"

const withLease = (lease: number): Plain => ({ witness, timings: { lease_ms: lease } })

test.each([
  { nodes: 3, runsFor: undefined, awaited: "the agent of n3 to join the ring" },
  { nodes: 3, runsFor: 3_000, awaited: "the vote of n3 to count" },
  { nodes: 3, runsFor: 20_000, awaited: undefined },
  { nodes: 4, runsFor: undefined, awaited: undefined },
  { nodes: 4, runsFor: 3_000, awaited: undefined },
  { nodes: 4, runsFor: 3_000, raises: 200, awaited: "the leases with the previous timings to expire" },
  { nodes: 4, runsFor: 20_000, raises: 200, awaited: undefined },
])("[LC4] node $nodes has run for $runsFor ms: the next join awaits $awaited", (row) => {
  const { nodes, runsFor, raises = 0, awaited } = row
  const world = changeableWorld(calmCluster(nodes - 1, 1, withLease(2_000)), 5)
  const joined = calmCluster(nodes, 2, withLease(2_000 + raises))
  const next = calmCluster(nodes + 1, 3, withLease(2_000 + 2 * raises))
  world.start()
  world.run(15_000)
  expect(change(world, 1, joined)).toContain("version 2 is active")
  if (runsFor !== undefined) {
    install(world, joined, nodes)
    world.loseDisk(nodes)
    world.start(nodes)
  }
  world.run(runsFor ?? 3_000)
  const step = { from: accepted(parse(joined)), to: accepted(parse(next)) } as Step
  expect(awaitedAt(statusAt(world, 1), [step])).toBe(awaited)
  expect(apply(world, 1, next)).toMatch(awaited === undefined ? /^done/ : /^refused/)
})
