/** The witness's overview of simulated clusters in trouble, and of larger ones. */
import { expect, test } from "vitest"
import { expectSameAsNode, reported, shown } from "./reporting.ts"
import type { SceneName } from "./scenes.ts"

test.each<[SceneName, number]>([
  ["blocked", 2],
  ["32 services", 1],
  ["two sites", 1],
])("[A2] %s: the same as on node %i, and repeating it is no change", expectSameAsNode)

test("a WAN cut shows both sites, and who has the vote", () => {
  const { verdict, sites, nodes, paths, witness } = shown(reported("WAN cut"))
  expect([verdict.condition, witness?.title, paths[0]?.state]).toEqual(["at-risk", "votes for north", "cut"])
  expect(sites.map(({ toWitness }) => toWitness?.state)).toEqual(["deciding", "up"])
  expect(nodes.map(({ state }) => state)).toEqual(["up", "up", "up", "up"])
})

test("a split site shows that the half without the vote still posts", () => {
  const reporting = reported("pair", 0)
  reporting.world.cut(1, 2)
  reporting.world.run(100_000)
  const { nodes, witness } = shown(reporting)
  expect(witness?.title).toBe("votes for n1")
  expect(nodes[1]).toMatchObject({
    state: "down",
    remark: expect.stringMatching(/reached the witness \d s ago/),
  })
})

test("a site whose ticket was taken over is not shown as it last reported", () => {
  const reporting = reported("two sites", 0)
  reporting.world.powerOff(1, 2)
  reporting.world.run(60_000)
  const { verdict, sites, services } = shown(reporting)
  expect(sites.map(({ state }) => state)).toEqual(["unknown", "active"])
  expect(services).toMatchObject([
    { name: "db", state: "down" },
    { name: "web", state: "running", site: "south" },
  ])
  expect(verdict.condition).toBe("down")
})

test("without contact, everything is dated and nothing is good", () => {
  const reporting = reported("two sites")
  reporting.world.powerOff(1, 2, 3, 4)
  reporting.world.run(360_000)
  const overview = shown(reporting)
  expect(overview.verdict).toMatchObject({ condition: "no-contact", answers: [] })
  expect(overview.verdict.why).toMatch(/^No node has reached the witness for 6 min/)
  const last = { state: "unknown", owner: "n1", addresses: ["10.9.0.50"], heardAt: expect.any(Number) }
  expect(overview.services[1]).toMatchObject(last)
  expect(JSON.stringify(overview)).not.toMatch(/"(up|running|yes|given|active|ready)"/)
})
