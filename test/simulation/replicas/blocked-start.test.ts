/** An application has to write in order to start, and that write waits for a diverged replica (SPEC RS43). */
import { describe, expect, test } from "vitest"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { type Plain, service } from "../../support/config-builder.ts"
import { configOf, type LayoutName, selfLease } from "../../support/layouts.ts"
import { answerAt, statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"
import { ledger, moveTicket, setAt } from "./setup.ts"
import {
  beforeSwitchover,
  breakPooler,
  firstResources,
  isPromoted,
  moveService,
  serves,
  slowRestart,
  withPooler,
} from "./switchover-schedules.ts"

const clusters: readonly (readonly [string, LayoutName, Plain])[] = [
  ["a pair", "1x2", {}],
  ["three nodes that all confirm writes", "1x3", { synchronous: 2 }],
  ["two sites", "2x1", { other_sites: "in-sync" }],
]

/** Node 2 is promoted, and node 1 has writes that no replica received. */
function afterDivergence(layout: LayoutName, keys: Plain, endPrimary: (world: World) => void): World {
  const world = beforeSwitchover(configOf(layout, withPooler(undefined, { alone: "wait", ...keys })))
  world.services.resources.laterStarts.set(`2:${ledger}`, [{ takes: 5, fails: false, writes: true }])
  endPrimary(world)
  expect(world.runUntil(() => isPromoted(world, 2), 90_000)).toBe(true)
  world.replicas.cuts.clear()
  return world
}

function cutReplication(world: World): void {
  world.replicas.cuts.add("1>2").add("1>3")
  world.run(40)
}

function crash(world: World): void {
  cutReplication(world)
  world.powerOff(1)
}

const storedSet = (world: World) => world.host(2).node?.ordered.inSync?.[0]

describe.each(clusters)("[RS43] with %s", (_, layout, keys) => {
  const switchOver = (world: World): void => {
    // Otherwise node 1 reports the furthest position in time, and is promoted again (SPEC RS7).
    slowRestart(world, 4_000)
    if (layout === "2x1") moveTicket(world, 1, "south")
    else moveService(world, 2)
    // An earlier cut would hold the move up (SPEC RS14).
    world.runUntil(() => world.host(1).node?.replicas.get(ledger)?.preparation === "ordered", 5_000)
    world.run(50)
    cutReplication(world)
  }

  test("the service starts after a failover, once the old primary is back", () => {
    const world = afterDivergence(layout, keys, crash)
    world.start(1)
    expect(serves(world, 2, 15_000)).toBe(true)
    expect(world.violations).toEqual([])
  })

  test("the service starts after a switchover that left writes behind", () => {
    const world = afterDivergence(layout, keys, switchOver)
    expect(serves(world, 2, 15_000)).toBe(true)
    expect(world.violations).toEqual([])
  })

  test("[RS38] after failed starts, the old primary's unacknowledged writes raise no alert", () => {
    const world = afterDivergence(layout, keys, (each) => {
      each.services.resources.laterStarts.set(`3:${ledger}`, [{ takes: 5, fails: true }])
      breakPooler(each, [2])
      crash(each)
    })
    const failures = () => statusAt(world, 2).services[0]?.failures.find(({ node }) => node === "n2")?.count
    expect(world.runUntil(() => failures() === 2, 90_000)).toBe(true)
    for (const id of [2, 3])
      world.services.resources.laterStarts.set(`${id}:${ledger}`, [{ takes: 5, fails: false, writes: true }])
    const old = world.replicas.instance(nodeId(1), ledger)
    expect(old.canFollow(world.replicas.instance(nodeId(2), ledger).data)).toBe(false)
    world.start(1)
    expect(world.runUntil(() => setAt(world, 2).includes(1), 90_000)).toBe(true)
    expect(world.violations).toEqual([])
    expect(old.setAside.length).toBe(0)
  })

  function duringSlowRewind(): World {
    const world = afterDivergence(layout, keys, (each) => {
      breakPooler(each, [2], 8_000)
      crash(each)
    })
    world.replicas.stepTime = 20_000
    world.replicas.commit(world.host(2), ledger, () => undefined)
    world.start(1)
    return world
  }

  test("a failed start stops waiting for the rewind of a node that is lost", () => {
    const world = duringSlowRewind()
    expect(world.runUntil(() => !isPromoted(world, 2), 20_000)).toBe(false)
    world.powerOff(1)
    const hasFailed = () => statusAt(world, 2).services[0]?.failures.length === 1
    expect(world.runUntil(hasFailed, 30_000)).toBe(true)
  })

  test("the primary stays up for a rewind that outlasts the application's start timeout", () => {
    const world = duringSlowRewind()
    expect(world.runUntil(() => !isPromoted(world, 2), 20_000)).toBe(false)
    // The failure is not counted yet, so another problem has to page meanwhile.
    expect(JSON.stringify(judge(answerAt(world, 2)))).toContain('"writes-wait"')
    expect(world.runUntil(() => !isPromoted(world, 2), 300_000)).toBe(true)
    expect(setAt(world, 2)).toContain(1)
    expect(world.violations).toEqual([])
  })

  test("the way back ends before the rewind begins, and the status says that writes wait", () => {
    const world = afterDivergence(layout, keys, switchOver)
    const old = world.replicas.instance(nodeId(1), ledger)
    expect(storedSet(world)?.predecessor).toBe(1)
    expect(world.runUntil(() => old.rejoinStep !== undefined, 15_000)).toBe(true)
    expect(storedSet(world)?.predecessor).toBeUndefined()
    expect(statusAt(world, 2).services[0]?.writes_wait_for).toBe(1)
  })
})

test("[RS43] a commit that waits on a primary that has not opened lets no data be replaced", () => {
  const world = afterDivergence("1x2", {}, (each) => {
    each.replicas.unopened.add(`2:${ledger}`)
    crash(each)
  })
  const floor = storedSet(world)?.floor
  const old = world.replicas.instance(nodeId(1), ledger)
  world.replicas.commit(world.host(2), ledger, () => undefined)
  world.start(1)
  expect(world.runUntil(() => old.rejoinStep !== undefined, 10_000)).toBe(false)
  expect(storedSet(world)?.floor).toEqual(floor)
  world.replicas.unopened.clear()
  expect(serves(world, 2, 10_000)).toBe(true)
})

describe("[S10] an application in a service of its own", () => {
  /** Writes are blocked, and `app` and the unrelated `other` are in a backoff of more than a minute. */
  function inBackoff(keys: Plain): World {
    const resource = [firstResources.postgresql]
    const services = [
      service(ledger, { ...selfLease, replicas: true, alone: "wait", resource }),
      service("pooler", { ...selfLease, after: [ledger] }),
      service("app", { ...selfLease, nodes: ["n1"], ...keys }),
      service("other", { ...selfLease, nodes: ["n1"] }),
    ]
    const world = new World(configOf("1x2", { timings: calmRing, service: services }))
    for (const name of ["app", "other"]) world.services.failing.add(`1:${name}`)
    world.start()
    expect(world.runUntil(() => setAt(world, 1).length === 2, 30_000)).toBe(true)
    world.replicas.cuts.add("1>2")
    const failures = () => statusAt(world, 1).services.find(({ name }) => name === "app")?.failures[0]?.count
    expect(world.runUntil(() => failures() === 5, 200_000)).toBe(true)
    world.run(5_000)
    return world
  }

  const dependencies = [{ after: [ledger], only_with: [ledger] }, { after: ["pooler"] }]

  test.each(dependencies)("is started as soon as writes resume: %j", (keys) => {
    const world = inBackoff(keys)
    world.services.failing.clear()
    world.replicas.cuts.clear()
    expect(world.runUntil(() => world.active("app").length > 0, 20_000)).toBe(true)
    world.run(5_000)
    expect(world.active("other")).toEqual([])
    expect(world.violations).toEqual([])
  })

  test.each(dependencies)("has advice that names the blocked writes: %j", (keys) => {
    const { not_running } = judge(answerAt(inBackoff(keys), 2))
    const adviceFor = (name: string) => not_running.find(({ text }) => text.includes(name))?.fix
    expect(adviceFor("app")).toContain("writes to ledger are blocked")
    expect(adviceFor("other")).toMatch(/^On n1, read/)
  })
})
