/** What `explain`, `check`, `status` and the metrics say at a standby site and after a failure. */
import { expect, test } from "vitest"
import { findingsIn } from "../../../node-agent/cli/check.ts"
import { currentLines } from "../../../node-agent/cli/explain/service.ts"
import { headline } from "../../../node-agent/cli/status/headline.ts"
import { Counters } from "../../../node-agent/control/metrics/counters.ts"
import { impactOf, noMoves } from "../../../node-agent/paging/impact.ts"
import { problemOf } from "../../../node-agent/status/verdict/problems/catalogue.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmConfigOf, calmVotes } from "../../support/calm.ts"
import { configOf } from "../../support/layouts.ts"
import { answerAt, statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"

function started(config: ClusterConfig = calmConfigOf("2x2", { timings: calmVotes })): World {
  const world = new World(config, { seed: 3 })
  world.start()
  expect(world.runUntil(() => world.active("ledger").includes(nodeId(1)), 120_000)).toBe(true)
  world.run(10_000)
  return world
}

function explained(world: World, id: number): readonly string[] {
  const status = statusAt(world, id)
  return status.services.flatMap((service) => currentLines(status, service))
}

test("`explain` at a standby site says where the service runs, or that this is not known", () => {
  const world = started()
  expect(explained(world, 3)).toEqual([
    "ledger runs at site north.",
    "This site is ready to take over ledger.",
  ])
  world.cut("north", "south")
  world.run(20_000)
  expect(explained(world, 3)[0]).toBe(
    "ledger is not running at this site, because: this site does not hold the ticket. " +
      "No other site reports that it runs it.",
  )
})

test("`check` at a standby site counts the services of the other site, but not in its performance data", () => {
  const { result, lines } = findingsIn(answerAt(started(), 3))
  expect(result).toBe("OK")
  expect(lines[0]).toContain(", 1 of 1 services running (1 at site north), ")
  expect(lines[0]).toContain(" 'services'=0;;;0;1")
})

test("`status` gives the unreachable witness as a reason once", () => {
  const world = started()
  world.witness.up = false
  world.run(30_000)
  const lines = headline(answerAt(world, 1)).filter((line) => line.includes("vote would be needed"))
  expect(lines).not.toEqual([])
  expect(lines.filter((line) => /vote would be needed.*vote would be needed/.test(line))).toEqual([])
})

test("`status` names the voters that a node without quorum cannot reach", () => {
  const world = started(configOf("1x2"))
  world.witness.up = false
  world.powerOff(2)
  world.run(30_000)
  const lines = headline(answerAt(world, 1))
  expect(lines[1]).toBe("no-rights")
  expect(lines.join("\n")).toContain("this node cannot reach n2 or the witness and has no quorum")
})

test("a problem names its service in the advice, and gives its state once", () => {
  const about = { service: "web", node: "a1", detail: "cache" }
  expect(problemOf({ code: "impaired", cause: "optional-failed", ...about }).fix).toContain("cleanup web`")
  const stopping = { service: "web", state: "stopping", owner: "a1", reason: "stopping on a1" }
  expect(problemOf({ code: "not-running", ...stopping }).text).toMatch(/web is stopping on a1$/)
})

test("a page tells the services that have moved from the others on the same node", () => {
  const status = statusAt(started(configOf("1x2")), 1)
  const services = status.services.flatMap((service) => [..."abcdefgh"].map((name) => ({ ...service, name })))
  const moved = { name: "n1", movedAt: 0, stoppedAt: undefined, causes: [] }
  const places = new Map([..."abcd"].map((name) => [name, moved]))
  expect(impactOf({ ...status, services }, { ...noMoves, places }, 0)).toBe(
    "4 services now run on n1. 4 other services run on n1.",
  )
})

test("a takeover counts as `node-lost` although the lost node was heard a moment ago", () => {
  const world = started(configOf("1x3", { profile: "relaxed" }))
  const counters = new Counters()
  counters.see(statusAt(world, 2))
  world.powerOff(1)
  for (let looks = 0; looks < 600 && counters.takeovers.size === 0; looks++) {
    world.run(100)
    counters.see(statusAt(world, 2))
  }
  expect([...counters.takeovers.values()]).toEqual([{ service: "ledger", cause: "node-lost", count: 1 }])
})
