/** What shorter waits for the witness's vote cost, and how they work beside version 0.3.0. */
import { describe, expect, test } from "vitest"
import { siteTakeoverOf } from "../../../node-agent/core/service/grade.ts"
import { holdsTicket } from "../../../node-agent/core/ticket/votes.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { freePlan } from "../../../protocol/proof-sheet/workers-plan.ts"
import { configOf } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import { patch } from "../../support/removed-rules.ts"
import { runBurst } from "./burst.ts"
import { withoutGuard } from "./guards.ts"
import type * as watched from "./watched.ts"
import { longAlone, newCluster, Watched, withBriefVotes } from "./watched.ts"

const files = { tickets: newCluster, always: withBriefVotes("always"), never: withBriefVotes("never") }
const twoSites = configOf("2x1", newCluster)

test.each([
  ["2x1", "tickets", 3_500],
  ["2x1", "never", 33_000],
  ["1x2", "tickets", 33_000],
  ["1x2", "always", 3_500],
] as const)(
  "[W31] %s with brief_votes %s survives %i ms without the witness after a crash",
  (layout, key, time) => {
    const world = new Watched(configOf(layout, files[key]))
    world.powerOff(2)
    world.run(10_000)
    world.cut(1, "@witness")
    expect(world.staysUp(time)).toBeUndefined()
    expect(world.staysUp(time)).toMatch(/paused/)
  },
)

test("[W31] a brief vote outlasts the loss of the coordinator's uplink", () => {
  const world = new Watched(configOf("2x2", newCluster))
  world.powerOff(3, 4)
  world.run(10_000)
  world.cut(1, "@witness")
  expect(world.staysUp(12_000)).toBeUndefined()
})

test.each([
  ["2x1", 33],
  ["2x1", 36],
  ["2x1", 195],
  ["2x2", 14],
  ["1x2", 6],
  ["1x2", 123],
] as const)("[W32] %s recovers from burst %i within 10 s", (layout, seed) => {
  const { after, violations } = runBurst(layout, layout === "1x2" ? files.always : newCluster, seed)
  expect(violations).toEqual([])
  expect(after).toBeLessThan(10)
})

test.each([
  [3_500, 5_000],
  [10_000, 20_000],
  [50_000, 60_000],
])("[M14] a WAN that is down for %i of every %i ms fits the free plan", (down, period) => {
  const world = longAlone(twoSites)
  const posts = () => world.core(1).witness.counter + world.core(2).witness.counter
  const before = posts()
  for (let time = 0; time < 120_000; time += period) {
    world.cut("north", "south")
    world.run(down)
    world.heal()
    world.run(period - down)
  }
  expect((posts() - before) * 720).toBeLessThan(freePlan.requests)
})

test.each([
  { state: "brief", apart: 15_000, together: 0, most: 11_000 },
  { state: "long", apart: 50_000, together: 0, most: 47_000 },
  { state: "given back", apart: 50_000, together: 3_000, most: 6_000 },
])("each member's forecast holds for a vote that is $state", ({ apart, together, most }) => {
  const world = new Watched(configOf("2x2", newCluster))
  world.cut("north", "south")
  world.run(apart)
  world.heal()
  world.run(together)
  const forecasts = [world.core(1), world.core(2)].flatMap((node) =>
    node.config.services.map((service) => siteTakeoverOf(node, service, node.steppedAt)?.within ?? 0),
  )
  expect(Math.max(...forecasts)).toBeLessThan(most)
  world.powerOff(1, 2)
  expect(world.isBack(Math.min(...forecasts))).toBeUndefined()
})

test("[W30] [W31] [M14] a witness with the rules of 0.3.0 grants full votes, and takes them back", async () => {
  const ignoresBrief = patch("worker/portable/arbiter/arbiter.ts", "claim.brief ?? claim.ttl", "claim.ttl")
  const older = (await importPatched("test/simulation/bursts/watched.ts", [
    ignoresBrief,
    ...withoutGuard.higherEpoch,
  ])) as typeof watched
  const world = new older.Watched(twoSites)
  world.cut("north", "south")
  expect([world.staysUp(10_000), world.entryTtl]).toEqual([undefined, 40_000])
  world.powerOff(1)
  world.start(1)
  expect(world.isBack(50_000)).toBeUndefined()
  world.heal()
  expect([world.staysUp(5_000), world.entryTtl]).toEqual([undefined, 1])
  expect(world.finish()).toBeUndefined()
})

describe("the limits that the manual states", () => {
  const runsTwice = (world: Watched) => world.runUntil(() => world.active("ledger").length > 1, 15_000)

  test("[W30] a copy of a site's only node gets the ticket", () => {
    const world = new Watched(twoSites)
    world.witness.lookForCopies()
    world.powerOff(2)
    world.run(50_000)
    const copy = world.copies.start(world.host(1), "identical")
    world.run(10_000)
    const [state] = copy.node?.tickets.values() ?? []
    expect(copy.node && state && holdsTicket(copy.node, state, localTime(copy, world.now))).toBe(true)
  })

  test("[W30] an earlier holder gets the vote from a witness that was rolled back", () => {
    const world = longAlone(twoSites)
    const snapshot = world.arbiter
    world.powerOff(1)
    world.run(100_000)
    world.witness.state = snapshot
    world.start(1)
    expect(runsTwice(world)).toBe(true)
  })

  test.each(["always", "tickets"] as const)(
    "[W31] a pair's witness is rolled back, with brief_votes %s",
    (key) => {
      const world = new Watched(configOf("1x2", files[key]))
      world.powerOff(2)
      world.run(10_000)
      const snapshot = world.arbiter
      world.run(60_000)
      world.witness.state = snapshot
      world.cut(1, 2)
      world.start(2)
      expect(runsTwice(world)).toBe(key === "always")
    },
  )
})

test("[M1] a site takes over after its former coordinator has claimed the ticket in vain", () => {
  const { story, after, violations } = runBurst("2x2", newCluster, 3166214)
  expect(story.join()).toMatch(/WAN is cut.*witness is away.*north is off/)
  expect(after).toBeLessThan(10)
  expect(violations).toEqual([])
})
