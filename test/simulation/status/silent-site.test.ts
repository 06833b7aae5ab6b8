/** A site must not deny that a service runs at a site that it cannot hear. An operator might force it. */
import { expect, test } from "vitest"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { impactOf, noMoves } from "../../../node-agent/paging/impact.ts"
import { overviewOf } from "../../../node-agent/status/verdict/overview/overview.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { calmConfigOf, calmVotes } from "../../support/calm.ts"
import { configOf, type LayoutName } from "../../support/layouts.ts"
import { isLongRun } from "../../support/long-run.ts"
import { replicated } from "../replicas/chaos.ts"
import { answerAt } from "../world/status.ts"
import { World } from "../world/world.ts"

function started(layout: LayoutName, adapt = (config: ClusterConfig) => config): World {
  const world = new World(adapt(calmConfigOf(layout, { timings: calmVotes })), { seed: 3 })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length > 0, 120_000)).toBe(true)
  world.run(10_000)
  return world
}

function saidBy(world: World, id: number) {
  const answer = answerAt(world, id)
  return {
    page: impactOf(answer.status, noMoves, 0),
    status: JSON.stringify(judge(answer)),
    row: overviewOf(answer, world.config, 0).services[0]?.state,
  }
}

const cuts: readonly (readonly [LayoutName, string, readonly string[]])[] = [
  ["2x1", "north", ["south", "@witness"]],
  ["2x1", "south", ["north", "@witness"]],
  ["2x2", "north", ["south", "@witness"]],
  ["2x2", "south", ["north", "@witness"]],
  ["2x2", "south", ["north"]],
  ["3x1", "north", ["south", "west", "@witness"]],
  ["3x1", "west", ["north", "@witness"]],
  ["3x1", "west", ["north", "south"]],
]

test.each(cuts)(
  "%s: %s is cut off from %j, and never says that the service is down",
  (layout, site, others) => {
    const world = started(layout)
    for (const other of others) world.cut(site, other)
    const ids = world.config.nodes.filter((each) => each.site === site).map(({ id }) => id)
    const runsElsewhere = () => world.active("ledger").some((id) => !ids.includes(id))
    expect(world.runUntil(runsElsewhere, 120_000)).toBe(true)
    for (let looks = 0; looks < 100; looks++) {
      world.run(looks < 80 ? 300 : 4_000)
      expect(runsElsewhere()).toBe(true)
      for (const { page, status, row } of ids.map((id) => saidBy(world, id))) {
        expect(page, `look ${looks}`).not.toBe("ledger is down.")
        expect(status).not.toContain("are not running anywhere")
        expect(row).not.toBe("down")
      }
    }
  },
)

test("an answer of the witness from before the cut says nothing about the silent site", () => {
  // With the usual timings, the ticket is lost before the next post has failed.
  const world = started("2x1", () => configOf("2x1"))
  for (const other of ["north", "@witness"]) world.cut("south", other)
  for (let looks = 0; looks < 40; looks++) {
    world.run(250)
    expect(world.active("ledger")).toEqual([1])
    expect(saidBy(world, 2).page).not.toBe("ledger is down.")
  }
})

test("a site without a ticket still reports an outage, and names the site that it cannot hear", () => {
  const world = started("2x1")
  world.witness.up = false
  world.powerOff(1)
  world.run(60_000)
  expect(judge(answerAt(world, 2)).state).toBe("service-down")
  expect(saidBy(world, 2)).toEqual({
    page: "ledger is down at site south, but may be running on an unreachable node of site north.",
    status: expect.stringContaining("no site is known to hold ticket main"),
    row: "unknown",
  })
})

test("a site that the witness answers knows that the silent site does not hold the ticket", () => {
  // The replica at south is asynchronous, so it does not take over.
  const world = started("2x1", replicated)
  world.powerOff(1)
  world.run(120_000)
  expect(saidBy(world, 2)).toMatchObject({ page: "ledger is down.", row: "down" })
})

/** The nodes that deny for 8 s that the service runs, while it does. A status may lag for a moment. */
function deniersAfter(world: World, lost: readonly string[]): readonly number[] {
  for (const way of lost) world.cuts.add(way)
  const denies = (id: number): boolean => {
    const { page, status, row } = saidBy(world, id)
    return page === "ledger is down." || status.includes("are not running anywhere") || row === "down"
  }
  const ids = [...world.hosts.keys()]
  const looks = Array.from({ length: 25 }, () => {
    world.run(4_000)
    return world.active("ledger").length > 0 ? ids.filter(denies) : []
  })
  return ids.filter((id) =>
    looks.some((_, at) => [0, 1, 2].every((later) => looks[at + later]?.includes(id))),
  )
}

test.each(["1>2 2>1 1>3 1>4 4>1 2>3 3>2 4>@witness", "1>3 3>1 3>2 3>4 4>3 1>@witness 2>@witness 4>@witness"])(
  "a site that hears only the minority of the other site does not deny the service: %s",
  (lost) => {
    const world = started("2x2")
    expect(deniersAfter(world, lost.split(" "))).toEqual([])
    expect(world.active("ledger")).toHaveLength(1)
  },
)

test.each(Array.from({ length: isLongRun ? 40 : 4 }, (_, seed) => seed))(
  "no node denies a running service when paths are cut at random, seed %i",
  (seed) => {
    const random = createRandom(seed)
    const world = started(seed % 2 === 0 ? "2x2" : "3x1")
    const ends = [...world.hosts.keys(), "@witness"]
    const ways = ends.flatMap((from) => ends.filter((to) => to !== from).map((to) => `${from}>${to}`))
    expect(
      deniersAfter(
        world,
        ways.filter(() => draw(random) < 0.35),
      ),
    ).toEqual([])
  },
)

test("the site that holds the ticket knows that its service is down, although the other site is silent", () => {
  const world = started("2x1")
  world.powerOff(2)
  world.run(60_000)
  const { status } = answerAt(world, 1)
  const services = status.services.map((each) => ({ ...each, state: "stopped" as const, down: true }))
  expect(impactOf({ ...status, services }, noMoves, 0)).toBe("ledger is down.")
})
