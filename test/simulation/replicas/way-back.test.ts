/** Each step of a switchover fails in turn, and the service returns to the old primary (SPEC RS41, RS42). */
import { describe, expect, test } from "vitest"
import { failuresOn } from "../../../node-agent/core/replicated/apply.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId } from "../../../protocol/units.ts"
import type { Plain } from "../../support/config-builder.ts"
import { configOf, type LayoutName } from "../../support/layouts.ts"
import { answerAt, statusAt } from "../world/status.ts"
import type { World } from "../world/world.ts"
import { ledger, moveTicket, setAt } from "./setup.ts"
import {
  beforeSwitchover,
  breakPooler,
  firstResources,
  isPromoted,
  moveService,
  reportDetails,
  serves,
  slowRestart,
  withPooler,
} from "./switchover-schedules.ts"

interface Cluster {
  readonly layout: LayoutName
  readonly keys?: Plain
  /** The nodes that may get the service in place of node 1. The switchover goes to the first. */
  readonly targets: readonly [number, ...number[]]
}

const clusters: Readonly<Record<string, Cluster>> = {
  "a pair": { layout: "1x2", targets: [2] },
  "three nodes": { layout: "1x3", targets: [2, 3] },
  "two sites in sync": { layout: "2x1", keys: { other_sites: "in-sync" }, targets: [2] },
  "two sites": { layout: "2x1", targets: [2] },
  "two sites of two nodes": { layout: "2x2", targets: [3, 4] },
}

const working = { takes: 300, fails: false }

/** What goes wrong on a target, by its key `node:service`. */
const failures: Readonly<Record<string, (world: World, key: string) => unknown>> = {
  "the start is refused": (world, key) => world.services.failing.add(key),
  "the start hangs": (world, key) => world.services.hanging.add(key),
  "the promotion fails": (world, key) => world.replicas.unpromotable.add(key),
  "the second resource fails at once": (world, key) =>
    world.services.resources.laterStarts.set(key, [{ takes: 1, fails: true }]),
  "the second resource times out": (world, key) =>
    world.services.resources.laterStarts.set(key, [{ takes: 7_000, fails: true }]),
  "the third resource writes and fails": (world, key) =>
    world.services.resources.laterStarts.set(key, [working, { takes: 50, fails: true, writes: true }]),
}

const phaseOn = (world: World, id: number) => world.host(id).node?.activations.get(ledger)?.phase

/** The moments of a switchover to node `to`. */
const moments: Readonly<Record<string, (world: World, to: number) => boolean>> = {
  "the old primary stops": (world) => phaseOn(world, 1) === "stopping",
  "the old primary has stopped": (world) => phaseOn(world, 1) === "stopped",
  "it is assigned": (world, to) => phaseOn(world, to) === "starting",
  "it is promoted": isPromoted,
  "its later resources start": (world, to) => {
    const { data, epoch, role } = world.replicas.instance(nodeId(to), ledger)
    return role === "primary" && data?.before?.before?.before?.epoch === epoch
  },
}

const losses: Readonly<Record<string, (world: World, id: number) => void>> = {
  dies: (world, id) => world.powerOff(id),
  "is cut off": (world, id) => {
    for (const other of [...world.hosts.keys(), "@witness" as const]) if (other !== id) world.cut(id, other)
  },
}

function switchOver(world: World, to: number): void {
  const { site } = world.host(to)
  if (site === world.host(1).site) moveService(world, to)
  else moveTicket(world, 1, site)
}

function expectReturn(world: World, within = 40_000): void {
  expect(world.runUntil(() => phaseOn(world, 1) !== "running", 20_000)).toBe(true)
  expect({ serves: serves(world, 1, within), violations: world.violations }).toEqual({
    serves: true,
    violations: [],
  })
}

describe.each(Object.entries(firstResources))("with the kind %s", (_, first) => {
  describe.each(Object.entries(clusters))("on %s", (_, { layout, keys, targets }) => {
    const [to] = targets
    const begin = (): World => beforeSwitchover(configOf(layout, withPooler(first, keys)))

    test.each(Object.entries(failures))("[RS41] the service returns if %s", (_, fail) => {
      const world = begin()
      for (const id of targets) fail(world, `${id}:${ledger}`)
      slowRestart(world, 600)
      switchOver(world, to)
      expectReturn(world)
      const [record] = world.core(to).ordered.services
      if (layout.startsWith("1")) expect(record && failuresOn(record, nodeId(to))).toBe(1)
    })

    describe.each(Object.entries(losses))("if the target %s", (_, lose) => {
      test.each(Object.entries(moments))("[RS41] the service returns when %s", (_, isNow) => {
        const world = begin()
        world.services.resources.laterStarts.set(`${to}:${ledger}`, [
          working,
          { takes: 20_000, fails: false },
        ])
        breakPooler(world, targets.slice(1))
        switchOver(world, to)
        expect(world.runUntil(() => isNow(world, to), 20_000)).toBe(true)
        lose(world, to)
        expectReturn(world, 60_000)
      })
    })

    test("[RS41] the service returns if the old primary's agent restarts meanwhile", () => {
      const world = begin()
      breakPooler(world, targets, 300)
      switchOver(world, to)
      expect(world.runUntil(() => isPromoted(world, to), 20_000)).toBe(true)
      world.kill(1)
      world.start(1)
      expectReturn(world, 60_000)
    })
  })
})

test.each(Object.entries(clusters))(
  "[RS41] on %s, PostgreSQL returns to an old primary that cannot follow the target",
  (_, { layout, keys, targets }) => {
    const world = beforeSwitchover(configOf(layout, withPooler(undefined, keys)))
    breakPooler(world, targets, 8_000)
    switchOver(world, targets[0])
    expect(world.runUntil(() => phaseOn(world, 1) === "stopped", 20_000)).toBe(true)
    world.replicas.cuts.add(`${targets[0]}>1`)
    expectReturn(world, 90_000)
  },
)

describe("on a pair", () => {
  const pair = (keys?: Plain): World => beforeSwitchover(configOf("1x2", withPooler(undefined, keys)))

  test.each([{}, { alone: "wait" }])("[RS41] a failed target costs no backoff, with %o", (keys) => {
    const world = pair(keys)
    breakPooler(world, [2])
    moveService(world, 2)
    expectReturn(world, 3_000)
  })

  test("[RS41] a kind that cannot block writes waits longer than `patience_ms` for the old primary", () => {
    const world = beforeSwitchover(configOf("1x2", withPooler(firstResources.command)))
    breakPooler(world, [2], 10_000)
    slowRestart(world, 4_000)
    moveService(world, 2)
    expect(world.runUntil(() => isPromoted(world, 2), 5_000)).toBe(true)
    world.run(2_500)
    world.powerOff(2)
    expectReturn(world)
  })

  test("[RS41] a switchover does not wait for the old primary to restart", () => {
    const world = pair()
    world.replicas.unstartable.add(`1:${ledger}`)
    moveService(world, 2)
    expect(world.runUntil(() => isPromoted(world, 2), 5_000)).toBe(true)
    const before = world.books.count(ledger)
    // The primary's reports of its progress are 200 ms apart.
    expect(world.runUntil(() => world.books.count(ledger) > before + 1, 150)).toBe(true)
    expect(setAt(world, 2)).toEqual([2])
    expect(world.log.filter(({ event }) => event === "service-waits")).toEqual([])
  })

  test("[RS41] the old primary is not promoted once the target has run without it", () => {
    const world = pair()
    slowRestart(world, 3_000)
    moveService(world, 2)
    expect(serves(world, 2, 2_000)).toBe(true)
    world.powerOff(2)
    expect(serves(world, 1, 30_000)).toBe(false)
    expect(world.violations).toEqual([])
  })

  test("[RS41] a node in standby takes the service back when it is online again", () => {
    const world = pair()
    breakPooler(world, [2])
    world.command(1, { kind: "node-standby", node: nodeId(1) })
    world.run(20_000)
    world.command(1, { kind: "node-online", node: nodeId(1) })
    expectReturn(world, 5_000)
  })

  test.each(["dies", "cannot be promoted"])(
    "[RS41] a node that shut down takes over if its successor %s",
    (how) => {
      const world = pair()
      breakPooler(world, [2], 10_000)
      if (how !== "dies") world.replicas.unpromotable.add(`2:${ledger}`)
      world.event(nodeId(1), { kind: "stop-requested" })
      expect(world.runUntil(() => phaseOn(world, 2) === "starting", 5_000)).toBe(true)
      if (how === "dies") world.powerOff(2)
      world.run(45_000)
      world.powerOff(1)
      world.start(1)
      expectReturn(world, 60_000)
    },
  )

  test("[RS41] the first switchover after a failover has a way back too", () => {
    const world = pair()
    world.powerOff(1)
    expect(serves(world, 2, 30_000)).toBe(true)
    world.start(1)
    expect(world.runUntil(() => setAt(world, 2).length === 2, 30_000)).toBe(true)
    world.run(3_000)
    world.replicas.unpromotable.add(`1:${ledger}`)
    // The returning node and the witness could have had quorum, so the owner is uncertain (SPEC S2.2).
    expect(world.core(2).ordered.services[0]?.doubt).toBe(true)
    reportDetails(world, 2)
    world.replicas.unstartable.add(`2:${ledger}`)
    moveService(world, 1)
    expect(world.runUntil(() => phaseOn(world, 1) === "starting", 20_000)).toBe(true)
    world.replicas.unstartable.delete(`2:${ledger}`)
    expect(serves(world, 2, 20_000)).toBe(true)
    expect(world.violations).toEqual([])
  })

  test("[RS41] a failback to a broken node returns", () => {
    const world = pair({ failback_after_s: 5 })
    world.powerOff(1)
    expect(serves(world, 2, 30_000)).toBe(true)
    breakPooler(world, [1])
    world.start(1)
    expect(world.runUntil(() => isPromoted(world, 1), 60_000)).toBe(true)
    world.run(100)
    expect(serves(world, 2, 5_000)).toBe(true)
    expect(world.violations).toEqual([])
  })
})

test.each([
  ["1x2", {}],
  ["2x1", { other_sites: "in-sync" }],
] as const)("[S31] %s: no failover is promised to a target whose pooler has failed", (layout, keys) => {
  const world = beforeSwitchover(configOf(layout, withPooler(undefined, keys)))
  const outcomes = () =>
    statusAt(world, 1).forecast?.flatMap(({ kind, name, outcome }) =>
      kind === "node" && name === "n1" ? outcome : [],
    )
  breakPooler(world, [2])
  switchOver(world, 2)
  expectReturn(world)
  world.run(20_000)
  expect(outcomes()).toEqual(["unknown"])
  world.command(2, { kind: "service-cleanup", service: ledger })
  world.run(5_000)
  expect(outcomes()).toEqual(["survived"])
})

test.each(["cleanup", "expiry"])(
  "[S31] a failed start at the other site degrades both until its %s",
  (end) => {
    const keys = { other_sites: "in-sync", failure_timeout_s: 120 }
    const world = beforeSwitchover(configOf("2x1", withPooler(undefined, keys)))
    const expectShown = (kind: string, loss: object, event: string): void => {
      for (const id of [1, 2]) {
        expect(statusAt(world, id).services[0]?.site_loss).toMatchObject(loss)
        expect(judge(answerAt(world, id)).kind).toBe(kind)
      }
      expect(world.log.findLast((entry) => /^service-(exposed|covered)$/.test(entry.event))?.event).toBe(
        event,
      )
    }
    breakPooler(world, [2])
    switchOver(world, 2)
    expectReturn(world)
    world.run(20_000)
    const reason = expect.stringMatching(/failed on n2 .*quorumbeat service cleanup ledger/)
    expectShown("degraded", { outcome: "unknown", reason }, "service-exposed")
    if (end === "cleanup") world.command(2, { kind: "service-cleanup", service: ledger })
    world.run(end === "cleanup" ? 5_000 : 120_000)
    expectShown("healthy", { outcome: "survived" }, "service-covered")
  },
)
