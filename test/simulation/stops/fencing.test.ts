/** What the status says while a node is being fenced. */

import { expect, test } from "vitest"
import { clearedIn, maySoonBeCleared } from "../../../node-agent/core/service/strays/cleared.ts"
import { isCleared } from "../../../node-agent/core/ticket/earlier-owners.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { nodeId, serviceName, ticketName } from "../../../protocol/units.ts"
import { type Plain, service, sitesOf, witness } from "../../support/config-builder.ts"
import { change, changeableWorld } from "../../support/configurations.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"
import { cutOffOwner, fencedJob } from "./fencing.ts"

test("[S41] the status gives the device's error, and names a member that may still be powered off", () => {
  const world = cutOffOwner(configOf("1x3", fencedJob), { failing: true })
  const problemsAt = (id: number) =>
    statusOf(world.core(id), localTime(world.host(id), world.now)).services[0]?.safety?.problems
  world.runUntil(() => world.core(2).fencing[0]?.outcome === "failed", 60_000)
  expect(problemsAt(2)).toEqual(["fencing of n1 failed: no answer"])
  world.heal()
  world.run(10_000)
  for (const id of [1, 2, 3])
    expect(problemsAt(id)).toEqual([expect.stringContaining("may still power off n1")])
  world.run(60_000)
  expect([1, 2, 3].flatMap(problemsAt)).toEqual([])
})

test("[S42] a node learns from its peers that its plug is wrong, also in the next membership", () => {
  const world = running(configOf("1x3", fencedJob))
  const safety = () => statusOf(world.core(1), localTime(world.host(1), world.now)).services[0]?.safety
  const check = (problem: string | undefined): void => {
    world.event(nodeId(2), { kind: "fence-device-checked", device: "power", node: nodeId(1), problem })
    world.run(2_000)
  }
  const wrong = { grade: "operator-only", problems: [expect.stringMatching(/of n1 .* on n2/)] }
  check("no such plug")
  expect(safety()).toMatchObject(wrong)
  world.powerOff(3)
  world.run(10_000)
  expect(safety()).toMatchObject(wrong)
  check(undefined)
  expect(safety()).toMatchObject({ grade: "fence-device", problems: [] })
})

test.each(["heard", "silent"])("[S39] a standby site fences a recurring stray, with the owner %s", (how) => {
  const { world, owner, home, standby } = twoSites()
  const [stray = 0] = standby
  if (how === "silent") for (const a of home) for (const b of standby) world.cut(a, b)
  for (let times = 0; times < 3; times++) {
    world.run(10_000)
    expect(world.host(stray).node).toBeDefined()
    world.startByHand(stray, serviceName("job"))
  }
  expect(world.runUntil(() => world.host(stray).node === undefined, 60_000)).toBe(true)
  expect(world.active("job")).toEqual([owner])
})

function strayOnOnlyNode(before?: (world: World) => void): World {
  const { world } = twoSites(undefined, "2x1")
  before?.(world)
  for (let times = 0; times < 3; times++) {
    world.run(10_000)
    world.startByHand(2, serviceName("job"))
  }
  return world
}

test("[S39] the holder fences a recurring stray on a standby site's only node, once", () => {
  const world = strayOnOnlyNode()
  const epoch = world.epochOf(1, "job")
  expect(world.runUntil(() => world.host(2).node === undefined, 60_000)).toBe(true)
  world.start(2)
  world.run(60_000)
  expect(world.host(2).node).toBeDefined()
  expect(world.active("job")).toEqual([1])
  expect(world.epochOf(1, "job")).toBe(epoch)
})

test("[S39] a holder that needs the standby site's vote shows its stray, and does not fence it", () => {
  const world = strayOnOnlyNode((each) => {
    each.cut(1, "@witness")
    each.run(120_000)
  })
  world.run(60_000)
  expect(world.host(2).node).toBeDefined()
  expect(statusOf(world.core(1), localTime(world.host(1), world.now)).services[0]?.unstopped_at).toBe("south")
})

test("[S2] a service that is added after a site failover gets no healthy node powered off", () => {
  const file = (version: number, ...added: readonly Plain[]): Plain => ({
    ...{ ...sitesOf({ north: 1, south: 1 }), version, witness },
    ticket: [{ name: "main", sites: ["north", "south"] }],
    fence: [{ name: "power", agent: "fence_apc", nodes: ["n1", "n2"] }],
    service: [service("ledger", selfLease), ...added],
  })
  const world = changeableWorld(file(1), 3)
  world.start()
  world.run(15_000)
  world.powerOff(1)
  expect(world.runUntil(() => world.active("ledger").includes(nodeId(2)), 120_000)).toBe(true)
  world.start(1)
  world.run(60_000)
  expect(change(world, 2, file(2, service("job", { proof: "operator" })))).toContain("is active")
  world.run(30_000)
  expect(world.active("job")).toEqual([2])
  expect(world.host(1).node).toBeDefined()
})

function threeFencedSites(seed: number, west = 1): World {
  return fencedSites(seed, { north: 1, south: 1, west })
}

function fencedSites(seed: number, sizes: Readonly<Record<string, number>>, more: Plain = {}): World {
  const length = Object.values(sizes).reduce((sum, size) => sum + size)
  const nodes = Array.from({ length }, (_, index) => `n${index + 1}`)
  const file = {
    ...{ ...sitesOf(sizes), ...more, version: 1 },
    fence: [{ name: "power", agent: "fence_apc", nodes }],
    service: [service("job", { proof: "operator" })],
  }
  const world = changeableWorld(file, seed)
  world.start()
  world.run(30_000)
  expect(world.active("job")).toEqual([1])
  return world
}

const fencedIn = (world: World) =>
  world.log.filter(({ event }) => event === "fence-confirmed").map(({ fields }) => fields.subject)

test.each([1, 2, 3])("[S15] a failover does not power off a healthy third site (seed %i)", (seed) => {
  const world = threeFencedSites(seed)
  world.powerOff(1)
  world.run(90_000)
  expect(fencedIn(world)).toEqual(["n1"])
  expect(world.active("job")).toHaveLength(1)
  const alerts = world.log.filter(({ event }) => event === "fence-needed" || event === "service-blocked")
  expect(alerts.map(({ fields }) => fields.subject)).toEqual(["n1"])
})

test("[S2] of a third site, only the absent node is powered off", () => {
  const world = threeFencedSites(1, 3)
  for (const other of [1, 2, 3, 4]) world.cut(5, other)
  world.run(30_000)
  world.powerOff(1)
  world.run(90_000)
  expect(fencedIn(world)).toEqual(["n1", "n5"])
  expect(world.active("job")).toEqual([2])
})

test("[S15] the wait for a third site's report is limited", () => {
  const world = threeFencedSites(1)
  world.powerOff(1)
  world.runUntil(() => fencedIn(world).length > 0, 60_000)
  const node = world.core(2)
  const waits = () =>
    node.config.services.map((job) => maySoonBeCleared(node, job, nodeId(3), node.steppedAt))
  expect(waits()).toEqual([true])
  world.run(21_000)
  expect(waits()).toEqual([false])
})

test("[S15] a failover does not wait for the report of a minority, which cannot make one", () => {
  const world = fencedSites(1, { north: 3, south: 1, west: 1 })
  for (const id of [1, 2]) world.powerOff(id)
  expect(world.runUntil(() => fencedIn(world).includes("n1"), 90_000)).toBe(true)
  world.run(10_000)
  expect(fencedIn(world)).toEqual(["n1", "n2", "n3"])
  expect(world.active("job")).toHaveLength(1)
  expect(world.violations).toEqual([])
})

/** Node 1 fails while these nodes run a copy that their agents leave alone. */
function failOverBesideCopies(world: World, ...ids: readonly number[]): void {
  for (const id of ids) world.command(id, { kind: "maintenance-on", service: undefined, isLocal: true })
  world.run(5_000)
  for (const id of ids) world.startByHand(id, "job")
  world.powerOff(1)
  world.run(90_000)
}

const blockedIn = (world: World) => world.log.filter(({ event }) => event === "service-blocked")

test.each([1, 3])("[S15] a third site of %i with a copy stays on if the ticket needs its vote", (west) => {
  const world = threeFencedSites(1, west)
  failOverBesideCopies(world, 3)
  expect(fencedIn(world)).toEqual(["n1"])
  expect(world.host(2).running.size).toBe(0)
  expect(statusAt(world, 2).rights.mandates).toMatchObject([{ held: true }])
  expect(statusAt(world, 2).services).toMatchObject([{ state: "blocked", reason_code: "needs-confirmation" }])
  expect(blockedIn(world).map(({ fields }) => fields.detail)).toEqual([expect.stringContaining("ticket")])

  world.command(3, { kind: "maintenance-off", service: undefined, isLocal: true })
  world.run(1_000)
  // A real monitor reports the copy again at each interval.
  world.event(nodeId(3), { kind: "service-found", service: serviceName("job") })
  world.run(30_000)
  expect(world.active("job")).toEqual([2])
  expect(fencedIn(world)).toEqual(["n1"])
})

test("[S15] a third site with a copy is powered off once the first site votes again", () => {
  const world = threeFencedSites(1)
  failOverBesideCopies(world, 3)
  expect(fencedIn(world)).toEqual(["n1"])
  world.start(1)
  world.run(60_000)
  expect(fencedIn(world)).toEqual(["n1", "n3"])
  expect(world.active("job")).toEqual([2])
})

test.each([
  { copies: [3], fenced: ["n1", "n3"] },
  { copies: [3, 4], fenced: ["n1"] },
])("[S15] five sites keep three votes, with copies on $copies", ({ copies, fenced }) => {
  const world = fencedSites(1, { north: 1, south: 1, west: 1, east: 1, centre: 1 })
  failOverBesideCopies(world, ...copies)
  expect(fencedIn(world)).toEqual(fenced)
})

test.each([3, 4, 5])("[S15] of a split third site, only node %i without quorum is powered off", (alone) => {
  const world = threeFencedSites(alone, 3)
  for (const other of [3, 4, 5]) if (other !== alone) world.cut(alone, other)
  world.run(30_000)
  world.powerOff(1)
  world.run(90_000)
  expect(fencedIn(world)).toEqual(["n1", `n${alone}`])
  expect(world.active("job")).toEqual([2])
  expect(world.violations).toEqual([])
})

test.each([1, 2, 3])("[S15] of a split pair, the half that votes stays on (seed %i)", (seed) => {
  const world = fencedSites(seed, { north: 1, south: 1, west: 2 }, { witness })
  world.cut(3, 4)
  world.run(60_000)
  const loser = statusAt(world, 3).rights.voice.held ? "n4" : "n3"
  world.powerOff(1)
  world.run(90_000)
  expect(fencedIn(world)).toEqual(["n1", loser])
  expect(world.active("job")).toEqual([2])
  expect(blockedIn(world)).toEqual([])
})

test("[S2] a site does not clear a node on which the service was started by hand in maintenance", () => {
  const world = running(configOf("2x1", { service: [service("job", { proof: "operator" })] }))
  world.cut(1, 2)
  world.cut(1, "@witness")
  world.run(60_000)
  world.command(1, { kind: "maintenance-on", service: undefined, isLocal: true })
  world.run(5_000)
  world.startByHand(1, "job")
  world.run(1_000)
  world.heal()
  world.run(30_000)
  expect([1, 2].map((id) => world.host(id).running.size)).toEqual([1, 0])
})

test("[S2] a site's report of a stopped service holds only for its ticket epoch and configuration", () => {
  const world = running(configOf("2x1", { service: [service("job", { proof: "operator" })] }))
  const node = world.core(1)
  const [[job], [ticket]] = [node.config.services, [...node.tickets.values()]]
  const south = [...node.sites.values()].find(({ cleared }) => cleared !== undefined)
  const through = job && south?.cleared?.get(job.name)
  if (!job || !ticket || !south || through === undefined) throw new Error("south has cleared nothing")
  const holdsAt = (epoch: number) => isCleared(node, job, { ...ticket, epoch } as never, world.host(2).id)
  expect([holdsAt(through), holdsAt(through + 1)]).toEqual([true, false])

  const readWith = (checksum: unknown) =>
    clearedIn(node, { cleared: [{ through, of: [0] }], checksum } as never)
  expect([readWith(south.agreedOn), readWith("another")]).toEqual([south.cleared, undefined])
  Object.assign(south, { agreedOn: "another" })
  expect(holdsAt(through)).toBe(false)
})

test("[H21] the other site shows that a removed service does not stop", () => {
  const { world } = twoSites()
  const { id, config } = world.host(5)
  const shown = () => statusOf(world.core(2), localTime(world.host(2), world.now)).failed_stops_on
  world.event(id, { kind: "former-service-told", service: serviceName("old"), failure: "exit status 1" })
  world.run(3_000)
  expect(shown()).toEqual(["n5"])
  world.event(id, { kind: "old-services-stopped", checksum: config.checksum })
  world.run(3_000)
  expect(shown()).toBeUndefined()
})

test("[S41] a site that regains its ticket starts nothing under the other site's call", () => {
  const { world, home, standby } = twoSites(60_000)
  const [caller = 0] = standby
  for (const id of home) world.powerOff(id)
  expect(world.runUntil(() => world.core(caller).fenceCalls.length === 3, 120_000)).toBe(true)
  // One node stays off, so the job stays blocked, and the ticket may move.
  world.start(...home.slice(0, 2))
  world.run(8_000)
  const [back = 0] = home
  const ticket = ticketName("main")
  world.command(caller, { kind: "ticket-move", ticket, to: world.core(back).self.site })
  expect(world.runUntil(() => world.core(back).tickets.get(ticket)?.epoch !== 0, 15_000)).toBe(true)
  world.run(2_000)
  for (const id of [...standby, ...home.slice(2)])
    world.command(back, { kind: "fence-confirm", node: nodeId(id) })
  world.run(5_000)
  expect(world.active("job")).toEqual([])
})

function running(config: ReturnType<typeof configOf>, fenceDelay = 500): World {
  const world = new World(config, { seed: 3, fenceDelay })
  world.start()
  expect(world.runUntil(() => world.active("job").length > 0, 60_000)).toBe(true)
  world.run(5_000)
  return world
}

function twoSites(fenceDelay?: number, layout: "2x1" | "2x3" = "2x3") {
  const { nodes } = configOf(layout)
  const fence = [{ name: "power", agent: "fence_apc", nodes: nodes.map(({ name }) => name) }]
  const tables = { ...fencedJob, service: [service("job", { proof: "operator" })], fence }
  const world = running(configOf(layout, tables), fenceDelay)
  const [owner = 0] = world.active("job")
  const ids = nodes.map(({ id }) => id)
  const home = ids.filter((id) => world.core(id).self.site === world.core(owner).self.site)
  return { world, owner, home, standby: ids.filter((id) => !home.includes(id)) }
}
