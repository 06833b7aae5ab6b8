/** What the status says about the loss of the primary's site, compared with what happens when it is lost. */
import { expect, test } from "vitest"
import { findingsIn } from "../../../node-agent/cli/check.ts"
import { headline } from "../../../node-agent/cli/status/headline.ts"
import {
  type InstanceNote,
  promotionsBlocked,
  readOnly,
  settingsFrozen,
} from "../../../node-agent/core/step/replica.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { millis, nodeId, serviceName } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import type { LayoutName } from "../../support/layouts.ts"
import { answerAt } from "../world/status.ts"
import { checkedWhatIf } from "../world/what-if.ts"
import { World } from "../world/world.ts"
import { replicated } from "./chaos.ts"
import { acceptLoss, moveTicket } from "./setup.ts"

const ledger = serviceName("ledger")
const inSync = { otherSites: "in-sync" } as const
const timings = { mandate_ttl_ms: 4_000, wan_silent_ms: 3_000, voice_ttl_ms: 15_000 }

function configWith(layout: LayoutName, keys: Partial<ServiceConfig>): ClusterConfig {
  const config = replicated(calmConfigOf(layout, { timings }))
  return { ...config, services: config.services.map((each) => ({ ...each, ...keys })) }
}

/** Node 1 is the primary. */
function started(layout: LayoutName, keys: Partial<ServiceConfig> = inSync): World {
  const world = new World(configWith(layout, keys), { seed: 1 })
  world.start()
  expect(world.runUntil(() => world.active(ledger)[0] === 1, 60_000)).toBe(true)
  if (keys.otherSites !== undefined) untilSurvived(world)
  return world
}

const lossAt = (world: World, id: number) => answerAt(world, id).status.services[0]?.site_loss
const textAt = (world: World, id: number): string => headline(answerAt(world, id)).join("\n")
const kindAt = (world: World, id: number): string => judge(answerAt(world, id)).kind
const running = (world: World) => [...world.hosts.values()].flatMap(({ id, node }) => (node ? [id] : []))

function until(world: World, condition: () => boolean): void {
  for (let tries = 0; tries < 600 && !condition(); tries += 1) world.run(100)
  expect(
    condition(),
    running(world)
      .map((id) => textAt(world, id))
      .join("\n"),
  ).toBe(true)
}

function untilSurvived(world: World): void {
  until(world, () => running(world).every((id) => lossAt(world, id)?.outcome === "survived"))
}

function cutWan(world: World): void {
  world.cut(1, 2)
  world.replicas.cuts.add("1>2").add("2>1")
}

function heal(world: World): void {
  world.heal()
  world.replicas.cuts.clear()
}

const lastEvent = (world: World, pattern: RegExp) =>
  world.log.findLast(({ event }) => pattern.test(event))?.event
const exposure = (world: World) => lastEvent(world, /^service-(exposed|covered)$/)

test.each([
  ["2x1", 0],
  ["2x1", 20_000],
  ["2x2", 20_000],
  ["3x1", 0],
] as const)(
  "%s, %i ms after it is in sync: a node that all nodes name takes over in their time",
  (layout, wait) => {
    const world = started(layout)
    world.run(wait)
    const claims = running(world).flatMap((id) => {
      const loss = lossAt(world, id)
      expect(kindAt(world, id), textAt(world, id)).toBe("healthy")
      expect(textAt(world, id)).toMatch(
        /site loss +ledger: survived: .*, with all writes\n +each commit takes a round/,
      )
      return loss?.outcome === "survived" ? [loss] : []
    })
    const time = Math.min(...claims.map(({ takeover_ms }) => takeover_ms))
    if (wait > 0) expect(time).toBeLessThan(7_000)
    const lost = world.config.nodes.filter(({ site }) => site === claims[0]?.site).map(({ id }) => id)
    world.powerOff(...lost)
    const before = world.books.count(ledger)
    const successor = () =>
      world.config.nodes.find(({ id }) => world.active(ledger).includes(id) && !lost.includes(id))
    const isWritten = () => successor() !== undefined && world.books.count(ledger) > before
    expect(world.runUntil(isWritten, time)).toBe(true)
    for (const { next_nodes } of claims) expect(next_nodes).toContain(successor()?.name)
    expect(world.violations).toEqual([])
  },
)

test("without the key the status says that a takeover needs accept-loss, and stays healthy", () => {
  const world = started("2x1", {})
  world.run(8_000)
  for (const id of [1, 2]) {
    expect(kindAt(world, id), textAt(world, id)).toBe("healthy")
    expect(lossAt(world, id)).toMatchObject({ cause: "asynchronous", commits_cross_sites: false })
    expect(textAt(world, id)).toMatch(/not survived: .* needs accept-loss/)
  }
  expect(exposure(world)).toBeUndefined()
  world.powerOff(1)
  world.run(22_000)
  expect(world.active(ledger)).toEqual([])
})

test.each([
  ["one of three", "1x3", {}, 3],
  ["the only one at an asynchronous site", "2x1", {}, 2],
  ["one of two at a site that is in sync", "2x2", inSync, 4],
] as const)("a replica that cannot follow degrades the status: %s", (_, layout, keys, id) => {
  const world = started(layout, keys)
  const untilAll = (kind: string) =>
    until(world, () => running(world).every((each) => kindAt(world, each) === kind))
  untilAll("healthy")
  // A firewall drops the database's port, and the agents still hear each other.
  world.replicas.cuts.add(`1>${id}`).add(`${id}>1`)
  world.run(20_000)
  for (const each of running(world)) {
    expect(kindAt(world, each)).toBe("degraded")
    expect(textAt(world, each)).toContain(`ledger on n${id}: the replica has not caught up`)
  }
  heal(world)
  untilAll("healthy")
})

test("after a cut no site reports survived, and the alert is resolved when the other site is in sync again", () => {
  const world = started("2x1", { ...inSync, patience: millis(1_000) })
  world.cut(2, "@witness")
  cutWan(world)
  world.run(2_600)
  expect(lossAt(world, 1)).toMatchObject({ outcome: "not-survived", cause: "not-in-sync" })
  expect(textAt(world, 1)).toMatch(/not survived: n2 is not in sync since \d{4}-/)
  expect(lossAt(world, 2)).toMatchObject({ outcome: "unknown", cause: "primary-unheard" })
  expect([kindAt(world, 1), kindAt(world, 2), exposure(world)]).toEqual([
    "degraded",
    "degraded",
    "service-exposed",
  ])
  heal(world)
  untilSurvived(world)
  expect(exposure(world)).toBe("service-covered")
})

test.each([
  [
    "standby",
    "node online n2",
    { kind: "node-standby", node: nodeId(2) },
    { kind: "node-online", node: nodeId(2) },
  ],
  [
    "stopped",
    "service start ledger",
    { kind: "service-stop", service: ledger },
    { kind: "service-start", service: ledger },
  ],
  [
    "manual",
    "service auto ledger",
    { kind: "service-manual", service: ledger },
    { kind: "service-automatic", service: ledger },
  ],
  [
    "maintenance",
    "maintenance off",
    { kind: "maintenance-on", service: undefined, isLocal: true },
    { kind: "maintenance-off", service: undefined },
  ],
] as const)(
  "both sites know of an order at the other site, and name its remedy: %s",
  (cause, fix, done, undone) => {
    const world = started("2x1")
    world.command(2, done)
    world.run(2_000)
    for (const id of [1, 2]) {
      expect(lossAt(world, id)).toMatchObject({ outcome: "not-survived", cause })
      expect(textAt(world, id)).toContain(`-> At site south: quorumbeat ${fix}`)
    }
    world.command(2, undone)
    untilSurvived(world)
  },
)

test("the primary's site learns that the other one does not reach the witness", () => {
  const world = started("2x1")
  world.cut(2, "@witness")
  world.event(nodeId(2), { kind: "uplink-checked", problem: "no route" })
  until(world, () => lossAt(world, 1)?.outcome !== "survived")
  expect(lossAt(world, 1)).toMatchObject({ cause: "witness-unreachable", about_site: "south" })
  world.powerOff(1)
  world.run(22_000)
  expect(world.active(ledger)).toEqual([])
})

/** The witness fails after it has voted, and before the replica leaves. So the ticket outlasts the cut. */
function cutOffWithVote(): World {
  const world = started("2x1")
  cutWan(world)
  world.run(4_000)
  world.witness.up = false
  return world
}

test("[RS24] writes that wait for a leaving node are shown and reported, until it has left", () => {
  const world = cutOffWithVote()
  const stall = () => lastEvent(world, /^service-(un)?stalled$/)
  until(world, () => stall() === "service-stalled")
  expect(textAt(world, 1)).toContain("are blocked: neither south nor the witness has stored that n2 left")
  expect(findingsIn(answerAt(world, 1)).result).toBe("CRITICAL")
  expect(answerAt(world, 1).status.services[0]?.replicas?.[1]).toMatchObject({ transition: "leaving" })
  const before = world.books.count(ledger)
  world.run(200)
  expect(world.books.count(ledger)).toBe(before)
  world.witness.up = true
  until(world, () => stall() === "service-unstalled" && world.books.count(ledger) > before)
  expect(textAt(world, 1)).not.toContain("writes to service")
})

test("[RS24] a primary that stops while its writes wait reports the end of the wait", () => {
  const world = cutOffWithVote()
  const stall = () => lastEvent(world, /^service-(un)?stalled$/)
  until(world, () => stall() === "service-stalled")
  until(world, () => world.active(ledger).length === 0 && stall() === "service-unstalled")
})

test("a replaced witness would not let the other site take over, and the status says so", () => {
  const world = started("2x1")
  world.witness.replace()
  until(world, () => lossAt(world, 1)?.outcome === "not-survived")
  expect(textAt(world, 1)).toMatch(/site loss +ledger: not survived: .*witness/)
})

test("the alerts are resolved when the key is switched off while the primary is alone", () => {
  const world = started("2x1")
  const company = () => lastEvent(world, /^service-(alone|in-sync)$/)
  world.replicas.cuts.add("1>2")
  until(world, () => exposure(world) === "service-exposed" && company() === "service-alone")
  const node = world.core(1)
  const services = node.config.services.map(({ otherSites: _, ...rest }) => rest)
  Object.assign(node, { config: { ...node.config, services } })
  until(world, () => exposure(world) === "service-covered" && company() === "service-in-sync")
})

test("`quorumbeat simulate` shows a takeover by the other site only with the key", () => {
  const after = (keys: Partial<ServiceConfig>) => {
    const parts = [{ kind: "node", node: nodeId(1) }] as const
    const options = { tries: 1, seed: 1, wanDelay: 10, witnessDelay: 30 }
    return checkedWhatIf(configWith("2x1", keys), parts, options).services[0]?.after
  }
  expect([after(inSync), after({})]).toEqual([[2], []])
})

test("a new primary resolves the alert of the old one, although it has never raised it", () => {
  const world = started("2x2")
  const reports = () => world.log.filter(({ event }) => /^service-(exposed|covered)$/.test(event)).length
  const before = reports()
  world.command(1, { kind: "service-move", service: ledger, to: nodeId(2) })
  until(
    world,
    () => world.active(ledger)[0] === 2 && reports() > before && exposure(world) === "service-covered",
  )
})

/** The ticket also has `web`, a service without replicas. */
function sharing(layout: LayoutName, keys: Partial<ServiceConfig>): World {
  const config = configWith(layout, keys)
  const web = calmConfigOf(layout).services.map((each) => ({ ...each, name: serviceName("web") }))
  const world = new World({ ...config, services: [...config.services, ...web] }, { seed: 1 })
  world.start()
  until(world, () => world.active(ledger)[0] === 1)
  world.run(10_000)
  return world
}

const forecastAt = (world: World, id: number, name: string) =>
  answerAt(world, id).status.forecast?.find((each) => each.name === name && !each.kind.endsWith("link"))

const adviceAt = (world: World, id: number) => judge(answerAt(world, id)).not_running.map(({ fix }) => fix)

/** South takes the ticket for `web`, and lacks the last writes of the database. */
function withoutData(keys: Partial<ServiceConfig>): World {
  const world = sharing("2x1", keys)
  world.replicas.cuts.add("1>2").add("2>1")
  world.run(7_000)
  for (const name of ["n1", "north"]) expect(forecastAt(world, 1, name)?.outcome).toBe("not-survived")
  world.powerOff(1)
  until(world, () => world.active("web")[0] === 2 && answerAt(world, 2).status.services[0]?.down === true)
  expect(adviceAt(world, 2)).toEqual([
    expect.stringMatching(/^Bring back n1, .* ticket move main north\. .* accept-loss ledger NODE --yes$/),
  ])
  return world
}

test.each([inSync, {}])(
  "[RS21] a shared ticket at the site without the data is moved as advised: %o",
  (keys) => {
    const world = withoutData(keys)
    heal(world)
    world.start(1)
    world.run(10_000)
    expect(adviceAt(world, 2)).toEqual([
      expect.stringMatching(/^n1 has all writes.*: quorumbeat ticket move main north$/),
    ])
    for (const id of [1, 2]) {
      expect(judge(answerAt(world, id)).next_failure.outcome).not.toBe("survived")
      expect(textAt(world, id)).not.toContain("A replica joins")
    }
    moveTicket(world, 2, "north")
    until(world, () => world.active(ledger)[0] === 1 && world.active("web")[0] === 1)
    expect(world.violations).toEqual([])
  },
)

test("[RS21] the site with a shared ticket can accept the loss of the data, as advised", () => {
  const world = withoutData(inSync)
  acceptLoss(world, 2)
  until(world, () => world.active(ledger)[0] === 2)
})

test("[RS21] a shared ticket does not follow the data by itself, and the forecast knows that", () => {
  const world = sharing("2x2", inSync)
  world.replicas.cuts.add("1>2").add("2>1")
  world.run(8_000)
  expect(forecastAt(world, 1, "n1")?.outcome).toBe("not-survived")
  world.powerOff(1)
  world.run(20_000)
  expect([world.active(ledger), world.active("web")]).toEqual([[], [2]])
  expect(adviceAt(world, 2)).toEqual([expect.stringMatching(/: quorumbeat ticket move main south$/)])
  moveTicket(world, 2, "south")
  until(world, () => [3, 4].includes(world.active(ledger)[0] ?? 0))
  expect(world.violations).toEqual([])
})

function note(world: World, id: number, ...notes: readonly InstanceNote[]): void {
  world.event(nodeId(id), { kind: "replica-told", service: ledger, told: { kind: "notes", notes } })
  world.run(3_000)
}

const paused = { topic: "replay", text: "replay is paused", fix: "Resume it." }

test.each([
  ["1x2", 2, "info", "healthy", "survived"],
  ["1x2", 2, "fault", "degraded", "survived"],
  ["1x2", 2, "slow-failover", "degraded", "unknown"],
  ["1x2", 2, "no-failover", "degraded", "not-survived"],
  ["1x2", 1, "no-failover", "degraded", "survived"],
  ["1x2", 1, "unsafe", "degraded", "not-survived"],
  ["2x1", 2, "slow-failover", "degraded", "unknown"],
  ["2x1", 2, "no-failover", "degraded", "not-survived"],
  ["2x1", 1, "unsafe", "degraded", "not-survived"],
] as const)("[RS30] %s: a note of node %i with the effect %s", (layout, id, effect, kind, outcome) => {
  const world = started(layout, layout === "1x2" ? {} : inSync)
  const verdicts = () => [kindAt(world, 1), kindAt(world, 2), judge(answerAt(world, 1)).next_failure.outcome]
  const healthy = ["healthy", "healthy", "survived"]
  until(world, () => verdicts().join() === healthy.join())
  note(world, id, { ...paused, effect })
  expect(verdicts()).toEqual([kind, kind, outcome])
  for (const at of [1, 2])
    expect(answerAt(world, at).status.services[0]?.replicas?.[id - 1]?.notes?.[0]?.text).toBe(paused.text)
  if (layout === "1x2") expect(/fails over: acknowledged/.test(textAt(world, 1))).toBe(effect === "unsafe")
  const alerts = answerAt(world, id).status.events.filter((each) => each.kind === "replica-fault")
  expect(alerts).toHaveLength(effect === "info" ? 0 : 1)
  note(world, id)
  expect(verdicts()).toEqual(healthy)
})

test.each([
  ["1x2", promotionsBlocked, 1],
  ["2x1", promotionsBlocked, 1],
  ["1x2", readOnly, 2],
  ["2x1", readOnly, 2],
] as const)("[RS30] [PG33] %s: the note %s is in the forecast, and prevents a move", (layout, topic, id) => {
  const world = started(layout, layout === "1x2" ? {} : inSync)
  const outcome = () => judge(answerAt(world, 1)).next_failure.outcome
  until(world, () => outcome() === "survived")
  note(world, id, { topic, effect: "no-failover", text: "something is in the way" })
  expect(outcome()).toBe("not-survived")
  const move = (): void => {
    if (layout === "2x1") moveTicket(world, 1, "south")
    else world.command(1, { kind: "service-move", service: ledger, to: nodeId(2) })
  }
  move()
  world.run(10_000)
  expect(world.active(ledger)).toEqual([1])
  note(world, id)
  expect(outcome()).toBe("survived")
  move()
  until(world, () => world.active(ledger)[0] === 2)
})

test("[PG31] a primary that cannot change its settings does not survive the loss of its replica", () => {
  const world = started("1x2", {})
  const outcome = () => judge(answerAt(world, 1)).next_failure.outcome
  until(world, () => outcome() === "survived")
  note(world, 1, { topic: settingsFrozen, effect: "no-failover", text: "line 7 has an error" })
  expect(outcome()).toBe("not-survived")
  expect(textAt(world, 2)).toMatch(/its writes would hang; on \w+: line 7/)
})

test("[RS30] many long notes fit into the messages of the ring and between the sites", () => {
  const world = started("2x2")
  const text = '"ü\n'.repeat(500)
  const topics = ["a", "b", "c", text]
  for (const id of [3, 4])
    note(world, id, ...topics.map((topic) => ({ topic, effect: "fault" as const, text, fix: text })))
  const countsAt = (id: number) =>
    answerAt(world, id).status.services[0]?.replicas?.map(({ notes = [] }) => notes.length)
  expect(countsAt(3)).toEqual([0, 0, 4, 4])
  expect(countsAt(2)).toEqual([0, 0, 1, 1])
})

test("a database without a primary is critical on every node that is left, and one behind a cut WAN is not", () => {
  const world = started("2x2", {})
  const results = () => [3, 4].map((id) => findingsIn(answerAt(world, id)).result)
  world.run(25_000)
  cutWan(world)
  for (let second = 0; second < 25; second += 1) {
    world.run(1_000)
    expect(results(), `after ${second} s`).not.toContain("CRITICAL")
  }
  world.powerOff(1, 2)
  until(world, () => results().every((result) => result === "CRITICAL"))
  for (const id of [3, 4])
    expect(judge(answerAt(world, id)).services).toEqual([{ name: "ledger", runs: "nowhere" }])
  until(world, () => textAt(world, 3).includes("quorumbeat service accept-loss ledger NODE"))
})

test("a site that waits for the witness's vote after a restart does not take itself for the holder", () => {
  const world = started("2x1", {})
  cutWan(world)
  world.run(10_000)
  world.powerOff(1)
  world.start(1)
  world.run(5_000)
  expect(world.active(ledger)).toEqual([])
  expect(judge(answerAt(world, 1)).state).toBe("service-down")
})

test('writes that alone = "wait" blocks are critical', () => {
  const world = started("1x2", { alone: "wait" })
  until(world, () => kindAt(world, 1) === "healthy")
  world.powerOff(2)
  until(world, () => answerAt(world, 1).status.services[0]?.writes_wait_for === 1)
  world.run(5_000)
  expect(judge(answerAt(world, 1)).state).toBe("degraded")
  expect(findingsIn(answerAt(world, 1)).result).toBe("CRITICAL")
})

test("a site that learns late that it was dropped gives no time for that", () => {
  const world = started("2x1", { ...inSync, patience: millis(1_000) })
  world.powerOff(2)
  world.run(15_000)
  world.powerOff(1)
  world.start(2)
  world.run(15_000)
  expect(textAt(world, 2)).toContain("not in sync")
  expect(textAt(world, 2)).not.toContain("since")
})
