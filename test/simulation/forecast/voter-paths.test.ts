/** Paths to voters that lead through the cluster: the forecast is read, and then its failure is caused. */
import { expect, test } from "vitest"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import type { Path } from "../../../protocol/frames/paths.ts"
import { nodeId, siteId } from "../../../protocol/units.ts"
import type { LayoutName } from "../../support/layouts.ts"
import {
  cause,
  compared,
  lanAddress,
  probeUplinks,
  routeThrough,
  started,
  virtualIp,
} from "../services/forecast-trials.ts"
import { answerAt, statusAt } from "../world/status.ts"
import type { World } from "../world/world.ts"

const verdictIn = (world: World, id: number) => judge(answerAt(world, id))
const lossIn = (world: World, id: number, name: string) =>
  statusAt(world, id).forecast?.find((each) => each.name === name)?.services[0]

function settled(layout: LayoutName, seed = 1): World {
  const world = started(layout, "address", seed)
  world.run(13_000)
  probeUplinks(world)
  return world
}

function report(world: World, id: number, ...paths: readonly Path[]): void {
  world.event(nodeId(id), { kind: "paths-checked", report: { paths, addresses: [lanAddress(id)] } })
  world.run(2_000)
}

/** An owner may be lucky and get the vote within the rest of its lease. The forecast does not rely on that. */
function outlastLease(world: World): void {
  world.uplink.slow = world.config.timings.lease / 2
}

test("a pair with its own routes survives although the vote takes as long as a lease", () => {
  const world = settled("1x2")
  routeThrough(world, () => "router")
  outlastLease(world)
  world.powerOff(2)
  world.run(15_000)
  expect(world.active("ledger")).toEqual([1])
})

test.each([1, 2])("[W25] a gateway pair says before and after the loss of n%i why it stops", (lost) => {
  const world = settled("1x2")
  routeThrough(world, () => "service")
  const left = 3 - lost
  const text = `n${left} reaches the witness through the gateway ${virtualIp}, a virtual IP of service ledger`
  const problem = { text: expect.stringContaining(text), fix: expect.stringContaining("third node") }
  for (const id of [1, 2])
    expect(lossIn(world, id, `n${lost}`)).toMatchObject({ outcome: "not-survived", reason: problem.text })
  expect(verdictIn(world, left).faults).toContainEqual(expect.objectContaining(problem))
  outlastLease(world)
  world.powerOff(lost)
  world.run(20_000)
  expect(world.active("ledger")).toEqual([])
  expect(verdictIn(world, left).faults).toContainEqual(expect.objectContaining(problem))
})

test("[W25] with drawn routes, the forecast for the loss of a node comes true", () => {
  const outcomes = new Set<string>()
  for (let seed = 1; seed <= 10; seed += 1) {
    const random = createRandom(seed)
    const pick = <T>(from: readonly T[]) => from[Math.floor(draw(random) * from.length)] as T
    const world = settled(pick<LayoutName>(["1x2", "1x2", "1x2", "1x4"]), seed)
    routeThrough(world, (id) => pick(["router", "service", nodeId(id === 1 ? 2 : 1)] as const))
    const failure = pick(statusAt(world, pick([1, 2])).forecast?.filter(({ kind }) => kind === "node") ?? [])
    if (failure.outcome === "not-survived") outlastLease(world)
    cause(world, failure)
    expect(compared(world, failure, true).errors, `seed ${seed}`).toEqual([])
    outcomes.add(failure.outcome)
  }
  expect([...outcomes].sort()).toEqual(["not-survived", "survived"])
})

test("[W25] a site that keeps its majority without the witness gets no warning", () => {
  const world = settled("1x4")
  routeThrough(world, () => "service")
  expect(verdictIn(world, 2).kind).toBe("healthy")
  expect(statusAt(world, 2).path_risks).toEqual([])
})

test("[W25] an untested second path is a doubt, and name servers do not change the forecast", () => {
  const world = settled("1x2")
  report(world, 2, { to: "witness", gateway: virtualIp }, { to: "witness", gateway: "fd00::1" })
  expect(lossIn(world, 1, "n1")?.outcome).toBe("unknown")
  report(world, 2, { to: "name-servers", server: virtualIp })
  for (const id of [1, 2]) expect(verdictIn(world, id).kind).toBe("healthy")
  expect(statusAt(world, 2).path_risks).toMatchObject([{ to: "name-servers", address: virtualIp }])
})

test("[W25] a restarted node learns the paths of its peer again", () => {
  const world = settled("1x2")
  report(world, 1, { to: "witness", source: virtualIp })
  world.powerOff(2)
  world.start(2)
  world.run(8_000)
  expect(lossIn(world, 2, "n2")?.reason).toContain(`n1 reaches the witness from ${virtualIp}`)
})

test("[W25] a standby site whose proxy runs at the other site would not take over", () => {
  const world = settled("2x1")
  report(world, 2)
  expect(lossIn(world, 1, "north")?.outcome).toBe("survived")
  report(world, 2, { to: "witness", server: virtualIp })
  expect(lossIn(world, 1, "north")).toMatchObject({
    outcome: "not-survived",
    reason: expect.stringContaining("its proxy"),
  })
})

test("[W25] a site whose router is one of its nodes loses the ticket with that node", () => {
  const world = settled("2x3")
  const wan: Path = { to: `site ${siteId("south")}`, gateway: lanAddress(3) }
  report(world, 3)
  for (const id of [1, 2]) report(world, id, wan)
  expect(lossIn(world, 1, "n3")).toMatchObject({ outcome: "survived", nodes: ["n1"] })
  for (const id of [1, 2]) report(world, id, wan, { ...wan, to: "witness" })
  expect(lossIn(world, 1, "n3")).toMatchObject({ sites: ["south"] })
})
