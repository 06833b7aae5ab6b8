/** The outlook in the status comes true: the failure is caused in virtual time, and the outcome is compared. */
import * as fc from "fast-check"
import { expect, test } from "vitest"
import { forecastTable } from "../../../node-agent/cli/status/forecast-table.ts"
import { headline } from "../../../node-agent/cli/status/headline.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { accepted, oneSite, type Plain, parse, service } from "../../support/config-builder.ts"
import { configOf, ipService, selfLease } from "../../support/layouts.ts"
import { answerAt, answerWith, statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"
import { cause, compared, probeUplinks, started, trials } from "./forecast-trials.ts"

function settled(nodes: number, services: Readonly<Record<string, Plain>>, seed = 3): World {
  const listed = Object.entries(services).map(([name, more]) =>
    service(name, "proof" in more ? more : { ...selfLease, ...more }),
  )
  const config = accepted(parse({ ...oneSite(nodes), service: listed, timings: calmRing }))
  const world = new World(config, { seed, serviceDelay: 50 })
  world.start()
  world.run(8_000)
  return world
}

const verdictOf = (status: NodeStatus) => judge(answerWith(status))

/** Powers the node off. Returns the forecast and the actual new owner of each of its services. */
function loseNode(world: World, lost: number, asked: number) {
  const outlook = (statusAt(world, asked).outlook ?? []).filter(({ owner }) => owner === `n${lost}`)
  world.powerOff(lost)
  world.run(8_000)
  const ownerOf = (name: string) => world.active(name).flatMap((id) => (id === lost ? [] : [`n${id}`]))[0]
  return {
    forecast: outlook.map(({ service: name, next_node, threats }) => ({
      name,
      node: next_node,
      stops: threats.length > 0,
    })),
    actual: outlook.map(({ service: name }) => ({
      name,
      node: ownerOf(name),
      stops: ownerOf(name) === undefined,
    })),
  }
}

test("[S30] a service that follows another one survives the loss of their node", () => {
  const world = settled(3, { app: { only_with: ["db"] }, db: {} })
  expect(verdictOf(statusAt(world, 2))).toMatchObject({ kind: "healthy", threats: [], limits: [] })
  const { forecast, actual } = loseNode(world, 1, 2)
  expect(actual.map(({ node }) => node)).toEqual(["n2", "n2"])
  expect(forecast).toEqual(actual)
})

test("[S28] a service is lost together with the one that it starts after", () => {
  const world = settled(3, { app: { after: ["db"] }, db: { nodes: ["n1"] } })
  expect(verdictOf(statusAt(world, 2)).limits).toEqual([
    "if n1 is lost, app stops: starts after db",
    "if n1 is lost, db stops: no other node may run it",
  ])
  const { forecast, actual } = loseNode(world, 1, 2)
  expect(actual.map(({ node }) => node)).toEqual([undefined, undefined])
  expect(forecast).toEqual(actual)
})

test("a service waits as long as the fencing of the one that it starts after", () => {
  const outlookWith = (db: Plain) => statusAt(settled(3, { app: { after: ["db"] }, db }), 2).outlook ?? []
  const [app, db] = outlookWith({ self_lease_margin_ms: 5_000 })
  expect(app?.takeover_ms).toBeGreaterThan(5_000)
  expect(app?.takeover_ms).toBe(db?.takeover_ms)
  expect(outlookWith({ proof: "operator" })[0]).toMatchObject({
    takeover_ms: undefined,
    threats: [{ loss: "n1", reason: "starts after db", by_design: true }],
  })
})

test("standby warns of exactly the services that find no other node", () => {
  const world = settled(3, {
    app: { only_with: ["db"] },
    db: {},
    web: { after: ["dns"] },
    dns: { nodes: ["n1"] },
  })
  const request = world.command(2, { kind: "node-standby", node: nodeId(1) })
  world.run(2_000)
  expect(world.answers.find((each) => each.request === request)?.result.message).toBe(
    "node-standby is ordered; dns stops, because no other node may run it; web stops, because it starts after dns",
  )
})

const relations = ["none", "none", "after", "only_with", "anti_affinity"] as const

/** Each service has a relation to each earlier one, so there is no cycle. The file lists them in any order. */
const clusters = fc.integer({ min: 3, max: 5 }).chain((size) => {
  const names = Array.from({ length: size }, (_, index) => `n${index + 1}`)
  const drawn = fc.record({
    nodes: fc.oneof(fc.constant(names), fc.shuffledSubarray(names, { minLength: 1 })),
    related: fc.array(fc.constantFrom(...relations), { minLength: 4, maxLength: 4 }),
    position: fc.nat(9),
  })
  return fc.record({
    size: fc.constant(size),
    services: fc.array(drawn, { minLength: 2, maxLength: 5 }).map((all) => {
      const services = all.map(({ nodes, related, position }, index) => {
        const lists = relations.flatMap((relation) => {
          const others = related
            .slice(0, index)
            .flatMap((each, other) => (each === relation ? [`s${other}`] : []))
          return relation === "none" || others.length === 0 ? [] : [[relation, others]]
        })
        return { name: `s${index}`, position, more: { nodes, ...Object.fromEntries(lists) } as Plain }
      })
      services.sort((a, b) => a.position - b.position)
      return Object.fromEntries(services.map(({ name, more }) => [name, more]))
    }),
    standby: fc.subarray([1, 2, 3], { maxLength: 1 }),
    pick: fc.nat(20),
  })
})

test("every outlook of a drawn cluster comes true when the node is lost", async () => {
  const outcomes = new Set<boolean>()
  const property = fc.property(clusters, ({ size, services, standby, pick }) => {
    const listed = Object.entries(services).map(([name, more]) => service(name, { ...selfLease, ...more }))
    // Some draws contradict themselves (SPEC C18).
    fc.pre(parse({ ...oneSite(size), service: listed }).kind === "ok")
    const world = settled(size, services, pick)
    for (const id of standby) world.command(1, { kind: "node-standby", node: nodeId(id) })
    world.run(standby.length * 3_000)
    const owners = Object.keys(services).flatMap((name) => world.active(name))
    const lost = owners[pick % owners.length]
    fc.pre(lost !== undefined)
    const { forecast, actual } = loseNode(world, lost, 1 + (pick % size))
    expect(forecast).toEqual(actual)
    for (const { stops } of actual) outcomes.add(stops)
  })
  await fc.assert(property, { seed: 1, numRuns: 50 })
  expect(outcomes).toEqual(new Set([true, false]))
})

function forecastAt(world: World, id: number, kind: string, name?: string) {
  const found = statusAt(world, id).forecast?.find((each) => each.kind === kind && each.name === name)
  if (found === undefined) throw new Error(`n${id} has no forecast for ${kind} ${name}`)
  return found
}

test("after a short WAN cut, all nodes add the wait for the witness's vote, until it is idle again", () => {
  const world = started("2x2", "plain", 1)
  const times = () => [1, 2].map((id) => forecastAt(world, id, "site", "north").within_ms)
  const cutBriefly = () => {
    world.cut("north", "south")
    world.run(2_500)
    world.heal()
    world.run(1_000)
  }
  probeUplinks(world)
  cutBriefly()
  expect(times()).toEqual([10_655, 10_655])
  expect(headline(answerAt(world, 2)).join("\n")).toContain(
    "if site north is lost: within 10.7 s, because the witness's vote for this site has to expire first",
  )
  expect(statusAt(world, 2).services[0]?.safety?.site_takeover_ms).toBe(10_655)
  world.run(15_000)
  expect(times()).toEqual([5_301, 5_301])
  cutBriefly()
  const failure = forecastAt(world, 2, "site", "north")
  cause(world, failure)
  const { errors, took } = compared(world, failure, true)
  expect(errors).toEqual([])
  expect(took).toBeGreaterThan(5_301)
})

test("[FQ6] the forecast includes the wait of agents that have all just started", () => {
  const world = new World(configOf("1x3", { service: [service("ledger", ipService)] }), { seed: 1 })
  world.start()
  world.runUntil(() => world.active("ledger").length > 0, 5_000)
  world.run(150)
  const failure = forecastAt(world, 1, "node", "n1")
  cause(world, failure)
  const { errors, took } = compared(world, failure, true)
  expect(failure.outcome).toBe("survived")
  expect(errors).toEqual([])
  world.start(1)
  world.run(8_000)
  expect(forecastAt(world, 2, "node", "n2").within_ms).toBeLessThan(took)
})

test("a survivor whose path to the witness is not confirmed makes the forecast unknown", () => {
  const world = started("1x2", "plain", 1)
  world.run(2_000)
  expect(forecastAt(world, 1, "node", "n1")).toMatchObject({ outcome: "unknown", within_ms: undefined })
  expect(verdictOf(statusAt(world, 1))).toMatchObject({
    kind: "healthy",
    next_failure: { outcome: "unknown" },
  })
  probeUplinks(world)
  world.run(3_000)
  expect(verdictOf(statusAt(world, 1)).next_failure.outcome).toBe("survived")
  expect(forecastTable(statusAt(world, 1)).join("\n")).toMatch(
    /^the link to n1 +ledger +survived +[\d.]+ s +n1 or n2$/m,
  )
})

test("the loss of the site depends on the other site's path to the witness, and the WAN link on this one's", () => {
  const outcomesWithout = (id: number) => {
    const world = started("2x1", "plain", 1)
    world.run(2_000)
    world.cut(id, "@witness")
    probeUplinks(world)
    world.run(6_000)
    return ["north", "south"].map((site) => forecastAt(world, 1, "site", site).outcome)
  }
  expect(outcomesWithout(2)).toEqual(["not-survived", "survived"])
  expect(outcomesWithout(1)).toEqual(["survived", "not-survived"])
})

test("a pair that reaches the witness over another interface does not cover a pulled cable", () => {
  const config = configOf("1x2", { service: [service("web", ipService)], timings: calmRing })
  const world = new World(config, { seed: 1 })
  world.start()
  world.run(5_000)
  probeUplinks(world)
  world.run(3_000)
  expect(forecastAt(world, 1, "node-link", "n1").outcome).toBe("survived")
  world.event(nodeId(1), { kind: "uplink-checked", problem: undefined, isApart: true })
  expect(verdictOf(statusAt(world, 1))).toMatchObject({
    kind: "healthy",
    next_failure: {
      outcome: "not-survived",
      details: [expect.stringMatching(/^if the link to n1 .* its cable/)],
    },
  })
})

test("after a drawn past, each kind of failure has the outcome and the time that were forecast", () => {
  const { wrong, covered } = trials(0, 40)
  expect(wrong).toEqual([])
  const kinds = ["node", "node-link", "site", "site-link", "witness"]
  expect(covered).toEqual(expect.arrayContaining(kinds.map((kind) => `${kind} survived`)))
})
