/** `wan_profile = "metro"`, and the figures of `config check` about WAN and witness, in virtual time. */
import { describe, expect, test } from "vitest"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { restMax } from "../../../protocol/handover.ts"
import {
  harmlessOutage,
  slowestWan,
  slowestWitness,
  wanDatagrams,
  witnessUseWithoutWan,
} from "../../../protocol/proof-sheet/wan.ts"
import { ticketName } from "../../../protocol/units.ts"
import { restTtl, ticketLease } from "../../../protocol/witness/lease.ts"
import { entryOf } from "../../../worker/portable/arbiter/state.ts"
import { accepted, type Plain, parse, service, sitesOf, witness } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const metro = { wan_profile: "metro" }

/** The last node of a site is the owner, and the first one is the coordinator. */
function clusterOf(size: number, more: Plain, holder = "north"): ClusterConfig {
  const base = { ...sitesOf({ north: size, south: size }), witness, ...more }
  const nodes = accepted(parse(base)).nodes.map(({ name }) => name)
  const ticket = [{ name: "main", sites: holder === "north" ? ["north", "south"] : ["south", "north"] }]
  const ledger = service("ledger", { ...selfLease, nodes: nodes.toReversed() })
  return accepted(parse({ ...base, ticket, service: [ledger] }))
}

const isIdle = (world: World) => entryOf(world.arbiter, ticketLease(ticketName("main"))).ttl === restTtl
const isActive = (world: World) => world.active("ledger").length === 1

function settle(world: World, phase: number): void {
  expect(world.runUntil(() => isActive(world) && isIdle(world), 60_000)).toBe(true)
  world.run(2_500 + phase)
}

function settled(config: ClusterConfig, phase = 0, roundTrip = 10): World {
  const world = new World(config, { seed: 1, wanDelay: roundTrip / 2, witnessDelay: 10, netJitter: 0 })
  world.witness.window = 50
  world.start()
  settle(world, phase)
  return world
}

function cutWan(world: World): void {
  world.cut("north", "south")
  world.cut("south", "north")
}

function outage(world: World, length: number): void {
  cutWan(world)
  world.run(length)
  world.network.cuts.clear()
}

/** Cuts the WAN while each answer of the witness takes `answer` ms. */
function pausesWith(world: World, answer: number): boolean {
  const { mandateTtl, voiceTtl } = world.config.timings
  world.uplink.slow = answer / 2 - 10
  cutWan(world)
  // A brief pause may fall between two events, so time advances in small steps.
  const end = world.now + mandateTtl + 1.5 * voiceTtl
  while (world.now < end && isActive(world)) world.run(2)
  const hasPaused = !isActive(world)
  world.uplink.slow = 0
  world.network.cuts.clear()
  expect(world.violations).toEqual([])
  return hasPaused
}

function postsDuring(world: World, run: () => void): number {
  const receive = world.witness.receive.bind(world.witness)
  let posts = 0
  world.witness.receive = (...given) => {
    posts += 1
    receive(...given)
  }
  run()
  return posts
}

const shortVote = { timings: { voice_ttl_ms: 6_000 } }

test.each([1, 2])("[M12] metro, %i + as many nodes: either site is replaced within 2.2 s", (size) => {
  const world = settled(clusterOf(size, { ...metro, ...shortVote }))
  const sites = new Set<string>()
  for (const phase of [0, 60, 120, 180, 240, 30]) {
    const { site } = world.core(world.active("ledger")[0] ?? 0).self
    const lost = world.config.nodes.filter((node) => node.site === site).map(({ id }) => id)
    sites.add(site)
    world.powerOff(...lost)
    expect(world.runUntil(() => isActive(world), 2_200)).toBe(true)
    world.start(...lost)
    world.run(3_000)
    settle(world, phase)
  }
  expect(sites.size).toBe(2)
  expect(world.violations).toEqual([])
})

test("[R2] the token rests only when all members have delivered, whichever disk was the last", () => {
  for (const seed of [1, 2, 3, 4]) {
    const world = new World(clusterOf(2, metro), { seed, diskDelay: 20, jitter: 0.9 })
    world.start()
    const restsTooSoon = () =>
      [...world.hosts.values()].some(({ node }) => {
        const { holding, members = [], delivered = 0, quiet = 0 } = node?.ring ?? {}
        const isBehind = (id: number) => (world.host(id).node?.ring?.delivered ?? delivered) < delivered
        return holding !== undefined && quiet >= 2 && members.some(isBehind)
      })
    expect(world.runUntil(restsTooSoon, 4_000)).toBe(false)
    expect(isActive(world)).toBe(true)
  }
})

describe("[M12] the slowest witness", () => {
  test.each([1, 2])("is above 1.2 s with metro and %i nodes a site", (size) => {
    expect(slowestWitness(clusterOf(size, metro))).toBeGreaterThan(1_200)
  })

  const brief = { mandate_ttl_ms: 4_000, wan_silent_ms: 3_000 }
  const fullVotes = { witness: { ...witness, brief_votes: "never" } }
  // `slack` is the budget for lateness, the token and the gate, which this world does not use up.
  test.each([
    { size: 1, holder: "south", more: { ...metro, ...shortVote }, slack: 90 },
    { size: 2, holder: "north", more: { ...metro, ...shortVote }, slack: 110 },
    { size: 2, holder: "south", more: { ...fullVotes, timings: brief }, slack: 110 },
    // The other site may fall silent up to 75 ms sooner, depending on when it sent its last heartbeat.
    { size: 1, holder: "north", more: { ...metro, timings: { mandate_ttl_ms: 1_200 } }, slack: 165 },
    // A regular post may wake the vote 100 ms before the next renewal does.
    { size: 1, holder: "north", more: { ...fullVotes, timings: { ...brief, renewal_ms: 400 } }, slack: 180 },
    // Renewals of the witness's vote are the limit. Whether they are late depends on their timing.
    { size: 1, holder: "north", more: {}, slack: 1_800 },
  ])("$size nodes a site, $more: survived, and not $slack ms more", ({ size, holder, more, slack }) => {
    const config = clusterOf(size, more, holder)
    const slowest = slowestWitness(config, 10) ?? 0
    const world = settled(config)
    for (const phase of [70, 140, 210]) {
      // A gate closes up to `restMax` before the right ends.
      expect(pausesWith(world, slowest + restMax)).toBe(false)
      settle(world, phase)
    }
    expect(pausesWith(world, slowest + slack)).toBe(true)
  })

  test.each([4_000, 4_400, 5_000])("holds while votes are brief, with mandate_ttl_ms = %i", (ttl) => {
    const config = clusterOf(1, { timings: { ...brief, mandate_ttl_ms: ttl, voice_ttl_ms: 20_000 } })
    for (const phase of [0, 430, 860])
      expect(pausesWith(settled(config, phase), (slowestWitness(config, 10) ?? 0) + restMax)).toBe(false)
  })

  test("holds on the slowest WAN that metro allows", () => {
    const config = clusterOf(2, { ...metro, ...shortVote })
    expect(pausesWith(settled(config, 0, slowestWan(config)), slowestWitness(config) ?? 0)).toBe(false)
  })
})

test("[M8] an outage of up to a second raises no event, and a longer one is reported once by each site", () => {
  const world = settled(clusterOf(2, metro))
  const eventsDuring = (length: number) => {
    const from = world.log.length
    outage(world, length)
    world.run(3_037)
    return world.log.slice(from).filter(({ fields }) => "subject" in fields)
  }
  for (const length of [300, 350, 450, 1_000]) expect(eventsDuring(length)).toEqual([])
  expect(eventsDuring(2_000).filter(({ event }) => event === "site-unreachable")).toHaveLength(2)
})

test("[M12] the harmless outage never wakes the witness's vote, and twice as much does", () => {
  const config = clusterOf(2, metro)
  const world = settled(config, 0, slowestWan(config))
  const wakes = (length: number) =>
    Array.from({ length: 10 }).some(() => {
      outage(world, length)
      world.run(1_025 - length)
      return !isIdle(world)
    })
  expect(wakes(harmlessOutage(config))).toBe(false)
  expect(wakes(2 * harmlessOutage(config))).toBe(true)
})

test("[W16] datagrams and requests to the witness are as config check says", () => {
  const config = clusterOf(2, { ...metro, timings: { voice_ttl_ms: 24_000 } })
  const world = settled(config)
  const send = world.network.send.bind(world.network)
  let datagrams = 0
  world.network.send = (from, sent) => {
    datagrams += Number(world.host(sent.to).site !== from.site)
    send(from, sent)
  }
  world.run(10_000)
  expect(datagrams / 10 / wanDatagrams(config)).toBeCloseTo(1, 1)
  const { cut, flapping } = witnessUseWithoutWan(config)
  const perDay = (run: () => void) => (postsDuring(world, run) * 86_400) / 60
  const flap = () => {
    for (let count = 0; count < 50; count++) {
      outage(world, 700)
      world.run(500)
    }
  }
  // The figure is for a whole day, of which only the start has brief votes (SPEC W31).
  flap()
  expect(perDay(flap) / flapping.posts).toBeLessThan(1.1)
  cutWan(world)
  world.run(5_000)
  expect(perDay(() => world.run(60_000)) / cut.posts).toBeCloseTo(1, 1)
})
