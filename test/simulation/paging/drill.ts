/**
 * The second part of each seed, which tests the promise of pages (SPEC A23). The faults of the first part last
 * for seconds and leave so many pages open that a missing one would not show. So a new, healthy cluster gets
 * one fault that lasts for over a minute, with mishaps that could lose its page or its resolution.
 */
import { createRandom, type Random } from "../../../node-agent/core/step/random.ts"
import { assert } from "../../../protocol/assert.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../../protocol/units.ts"
import type { Notification } from "../../../worker/portable/alerts/notification.ts"
import { type WitnessedOptions, WitnessedWorld } from "../../support/witnessed-world.ts"
import { withChecks } from "../faults/checks.ts"
import { picker } from "../faults/disks.ts"
import { readTables } from "../faults/documents.ts"
import { Faults } from "../faults/faults.ts"
import { hasChecksIn, ledgerOf, type RunOptions, type RunResult, whatBreaks } from "../faults/run.ts"
import { basicFaults } from "../faults/tables.ts"
import { describeTopology, drawTopology } from "../faults/topology.ts"
import type { World } from "../world/world.ts"
import { holdOperations } from "./slow-services.ts"

type Fault = (world: World, victim: NodeId) => void

const all = (world: World): readonly NodeId[] => [...world.hosts.keys()]
const running = (world: World): readonly NodeId[] => all(world).filter((id) => world.host(id).node)
const siteOf = (world: World, victim: NodeId): readonly NodeId[] =>
  all(world).filter((id) => world.host(id).site === world.host(victim).site)

/** The lasting faults that this cluster can have. */
function faultsOf({ witness, sites, nodes, checks = [] }: ClusterConfig): Readonly<Record<string, Fault>> {
  return {
    "node off": (world, victim) => world.powerOff(victim),
    "site off": (world, victim) => world.powerOff(...siteOf(world, victim)),
    "node isolated": (world, victim) => {
      for (const other of [...all(world), "@witness"]) world.cut(victim, other)
    },
    "node unable": (world, victim) => world.obstruct(victim, "ledger", 3_600_000),
    "lease disk full": (world, victim) => world.fillLeaseDisk(victim, true),
    "service broken": (world) => {
      for (const id of all(world)) world.services.failing.add(`${id}:ledger`)
      for (const id of world.active("ledger")) world.die(id, "ledger")
    },
    ...(witness && { "uplink cut": (world, victim) => world.cut(victim, "@witness") }),
    ...(sites.length > 1 && { "sites cut": (world) => world.cut("north", "south") }),
    ...(nodes[0]?.links.length === 2 && { "link down": (world) => world.cuts.add("/1") }),
    ...(checks.length > 0 && {
      "check fails": (world, victim) => world.services.checks.troubles.set(`${victim}:uplink`, "fails"),
    }),
  }
}

const mishaps: Readonly<Record<string, Fault>> = {
  "no mishap": () => undefined,
  "coordinator lost": (world, victim) => {
    const [coordinator] = siteOf(world, victim).flatMap((id) => world.host(id).node?.view?.coordinator ?? [])
    if (coordinator !== undefined) world.powerOff(coordinator)
  },
  "all agents restart": (world) => {
    const ids = running(world)
    world.kill(...ids)
    for (const id of ids) world.start(id)
  },
  "witness away": (world) => {
    world.witness.up = false
  },
}

interface DrillOptions extends WitnessedOptions {
  readonly seed: number
  /** Lets the seed draw that no start finishes before the repair. `npm run simulate` sets it. */
  readonly slowsStarts?: boolean
}

interface DrillResult {
  readonly violations: readonly string[]
  /** How many notifications the receiver got. */
  readonly notifications: number
}

export function runDrill(options: DrillOptions): DrillResult {
  const random = createRandom(Math.imul(options.seed, 0x9e3779b1) ^ 0x428a2f98)
  const pick = picker(random)
  const cluster = healthyCluster(random, options)
  const { world } = cluster
  const { config } = world
  const victim = pick(all(world))
  const story = [describeTopology(config), `victim ${victim}`]
  const inflict = (choices: Readonly<Record<string, Fault>>): void => {
    const [name, fault] = pick(Object.entries(choices))
    story.push(`${name} at t=${world.now}`)
    fault(world, victim)
  }
  // A stream of its own, so that named seeds keep their faults.
  const pickForSenders = picker(createRandom(Math.imul(options.seed, 0x85ebca6b) ^ 0x71374491))
  const pickForStarts = picker(createRandom(Math.imul(options.seed, 0x27d4eb2f) ^ 0x59f111f1))
  const hasSlowStarts = options.slowsStarts === true && pickForStarts([true, false, false, false])
  if (hasSlowStarts) story.push("starts last until the repair")
  const finishStarts = hasSlowStarts ? holdOperations(world, "start-service") : undefined
  const broken = whatBreaks(() => {
    cluster.receiver.failing = pick([0.2, 0.6])
    cluster.eventLoss = pick([0, 0.5, 1])
    if (options.judgesSenders && pickForSenders([true, false, false])) {
      const sender = `node ${pickForSenders(all(world))}`
      story.push(`${sender} blocked`)
      cluster.receiver.blocked.add(sender)
    }
    inflict(faultsOf(config))
    cluster.run(pick([0, 3, 25]))
    inflict(mishaps)
    cluster.run(pick([70, 100, 145]))
    inflict(mishaps)
    cluster.run(pick([0, 5]))
    if (options.judgesSenders && !world.witness.up && pickForSenders([true, false])) {
      story.push(`witness back at t=${world.now}`)
      world.witness.up = true
      cluster.run(45)
    }
    cluster.receiver.blocked.clear()
    finishStarts?.()
    story.push(`repaired at t=${world.now}`, `event loss ${cluster.eventLoss}`)
    new Faults(world, random, basicFaults).mend()
    cleanUp(cluster)
    cluster.finish()
  })
  return {
    violations: [...cluster.violations, ...broken].map(
      (what) => `paging drill (${story.join("; ")}): ${what}`,
    ),
    notifications: cluster.told.length,
  }
}

/**
 * A fault comes while neither the witness nor the receiver can be reached. All agents end, and start again in
 * a drawn order, around the time of the repair. With `keepsAgents`, they keep running instead, and may lose
 * their events. With `isBrief`, the fault begins shortly before the witness returns.
 * If a node had queued a page, somebody must hear of the fault.
 */
export function runOfflineDrill(
  options: DrillOptions & { readonly keepsAgents?: boolean; readonly isBrief?: boolean },
): DrillResult & { readonly wasQueued: boolean } {
  const random = createRandom(Math.imul(options.seed, 0xc2b2ae35) ^ 0x3956c25b)
  const pick = picker(random)
  const cluster = healthyCluster(random, { ...options, pagesDirectly: true })
  const { world, receiver } = cluster
  const victim = pick(all(world))
  const [name, fault] = pick(Object.entries(faultsOf(world.config)))
  const story = [describeTopology(world.config), `victim ${victim}`, name]
  // The witness sends no warning whose events show that it is over (SPEC A6.8).
  const isOwed = (page: Notification): boolean =>
    isAboutFault(page) &&
    (!options.keepsAgents || page.incidents.some(({ severity }) => severity === "critical"))
  let wasQueued = false
  const broken = whatBreaks(() => {
    if (options.keepsAgents) {
      cluster.eventLoss = pick([0, 0.5, 1])
      story.push(`no restarts, event loss ${cluster.eventLoss}`)
    }
    world.witness.up = false
    for (const id of all(world)) receiver.blocked.add(`node ${id}`)
    if (options.isBrief) {
      // Nodes that have already noticed the outage queue their pages sooner.
      cluster.run(75)
      story.push("brief")
    }
    fault(world, victim)
    cluster.run(pick(options.isBrief ? [20, 35, 44] : [70, 100]))
    wasQueued = cluster.undelivered.some(isOwed)
    const ids = options.keepsAgents ? [] : running(world)
    for (const id of ids) world.kill(id)
    receiver.blocked.clear()
    world.witness.up = true
    const early = ids.filter(() => pick([true, false]))
    for (const id of early) world.start(id)
    cluster.run(pick([0, 5, 25]))
    story.push(`started early: ${early.join(", ")}`, `repaired at t=${world.now}`)
    new Faults(world, random, basicFaults).mend()
    cleanUp(cluster)
    cluster.run(75)
    cluster.finish()
  })
  const lost = wasQueued && !receiver.received.some(isAboutFault) ? ["A31: a queued page was lost"] : []
  return {
    violations: [...cluster.violations, ...broken, ...lost].map(
      (what) => `offline drill (${story.join("; ")}): ${what}`,
    ),
    notifications: cluster.told.length,
    wasQueued,
  }
}

function isAboutFault({ incidents }: Notification): boolean {
  return incidents.some(({ kind }) => kind !== "witness-unreachable" && kind !== "site-silent")
}

/** Every fourth seed also gets the offline drill, with and without restarts in turn. */
const offlineEvery = 4

/** Adds the drills to the first part of a seed. */
export function withDrill(result: RunResult, { seed, trace }: Pick<RunOptions, "seed" | "trace">): RunResult {
  const { violations, notifications } = runDrill({ seed, trace, slowsStarts: true })
  const keepsAgents = seed % (2 * offlineEvery) !== 0
  const isBrief = seed % (4 * offlineEvery) === offlineEvery
  const offline =
    seed % offlineEvery === 0 ? runOfflineDrill({ seed, trace, keepsAgents, isBrief }).violations : []
  return { ...result, notifications, violations: [...result.violations, ...violations, ...offline] }
}

const nodesMax = 4
const drawsMax = 12

/** Some valid files never give a healthy status, for example if a failover needs an operator. */
function healthyCluster(random: Random, options: DrillOptions): WitnessedWorld {
  const pick = picker(random)
  for (let draws = 0; draws < drawsMax; draws += 1) {
    const config = drawCluster(random, options.seed)
    const pagesDirectly = config.witness === undefined || pick([true, true, false])
    const cluster = new WitnessedWorld(config, { pagesDirectly, healthEvery: 2_000, ...options })
    cluster.world.start()
    cluster.run(pick([30, 50]))
    if (cluster.oracle.troubles.length === 0) return cluster
  }
  throw new Error(`seed ${options.seed}: none of ${drawsMax} new clusters became healthy`)
}

/** A drill simulates several minutes, so its cluster is small and has the timings that cost the least CPU time. */
function drawCluster(random: Random, seed: number): ClusterConfig {
  const drawn = drawTopology(random, "none", ledgerOf(seed))
  if (drawn.config.nodes.length > nodesMax) return drawCluster(random, seed)
  const { tables } = hasChecksIn(seed) ? withChecks(random, drawn.tables) : drawn
  const config = readTables({ ...tables, profile: "relaxed", timings: { mandate_ttl_ms: 16_000 } })
  assert(config !== undefined, "every drawn cluster can have relaxed timings")
  return config
}

/** An operator resets the failures that have been counted. */
function cleanUp(cluster: WitnessedWorld): void {
  const { world, oracle } = cluster
  for (let round = 0; round < 8; round += 1) {
    cluster.run(15)
    // The status does not show a count while its node is no candidate for a failover.
    const records = all(world).flatMap((id) => world.host(id).node?.ordered.services ?? [])
    if (oracle.troubles.length === 0 && records.every(({ failures }) => failures.length === 0)) return
    for (const id of all(world))
      for (const { name } of world.config.services)
        world.command(id, { kind: "service-cleanup", service: name })
  }
}
