/**
 * One seed, one run: it draws a cluster and its faults for a while; then all faults stop, and every service
 * that needs no operator confirmation must become active within a bound computed from the timings (SPEC P1).
 */

import { createRandom, draw, type Random } from "../../../node-agent/core/step/random.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { millis, type NodeId, type ServiceName, stretched } from "../../../protocol/units.ts"
import { drawAges } from "../age/ages.ts"
import { askAround } from "../age/questions.ts"
import { drawCost } from "../ring/costs.ts"
import { upsetStops, withDependent } from "../stops/faults.ts"
import { World } from "../world/world.ts"
import { Changes } from "./changes.ts"
import { overviewOf } from "./chaos.ts"
import { misplacedByChecks, upsetChecks, withChecks } from "./checks.ts"
import { type DiskFaultKind, upsetCopies } from "./disks.ts"
import { documentOf, readDocument, type Tables } from "./documents.ts"
import { type EditName, Edits } from "./edits.ts"
import { Faults } from "./faults.ts"
import { ignoredTicket } from "./ignored-tickets.ts"
import { deceivedIn, liarIn, liesWithHonestVotes } from "./liar.ts"
import {
  createIfChosenIsEmpty,
  decideAfterEdit,
  decideIfAsked,
  moveSharedTicket,
  moveToFailingTarget,
  takesWrites,
} from "./replicas.ts"
import { dataFaults, type FaultKind, type FaultTable, quotaFaults, replicaFaults } from "./tables.ts"
import { describeTopology, drawTopology, type Ledger, withMetro } from "./topology.ts"

export interface RunOptions {
  readonly seed: number
  /** How long faults are drawn, in simulated ms. */
  readonly duration: number
  /** Clock rates are off by this many times rho; more than 1 is outside the guarantees. */
  readonly rateFactor?: number
  /** Time daemons change the rate of the clocks of services and timers by this share at most. Not given: there are none. */
  readonly adjustment?: number
  readonly trace?: (line: string) => void
  /** `violation`: only invariants are of interest, not whether services recover. */
  readonly until?: "recovery" | "violation"
  /** The enabled faults; all by default. */
  readonly table?: FaultTable
  /** Whether the first service has replicas; false by default. */
  readonly ledger?: Ledger
  /** Whether services have health checks, whose results change at random; false by default. */
  readonly hasChecks?: boolean
  /** Whether a service needs another one, and its stops fail, hang and lie; false by default. */
  readonly hasDependent?: boolean
  /** Whether the cluster has the profile `fast`, and the network that it requires; false by default. */
  readonly isFast?: boolean
  /** Whether the witness lies for 5 s in every 15, though not about its votes; false by default. */
  readonly hasLiar?: boolean
  /** Whether a database also has batch jobs, slow replicas and rejoins that fail; false by default. */
  readonly hasSlowCopies?: boolean
  /** Whether a database is also moved to nodes on which a step of its start fails; false by default. */
  readonly hasFailingTargets?: boolean
  /** Whether the machines draw their ages, and nodes ask each other questions; false by default. */
  readonly isAged?: boolean
  /** Whether the seed draws the CPU time of steps; false by default. */
  readonly hasCosts?: boolean
  /** Which settings are edited by hand; all by default. */
  readonly edits?: readonly EditName[]
}

export interface RunResult {
  readonly seed: number
  readonly hasDiskFaults?: true
  readonly topology: string
  readonly violations: readonly string[]
  /** Which services were not active within the bound, and where every node stood; undefined: all were. */
  readonly stuck: string | undefined
  /** How long that took, and its bound, in simulated ms. */
  readonly recovery: number
  readonly bound: number
  /** True time simulated in all, in ms. */
  readonly simulated: number
  readonly steps: number
  readonly faults: ReadonlyMap<FaultKind | DiskFaultKind, number>
  readonly views: number
  /** How often a service was active on another node than before. */
  readonly takeovers: number
  /** Configurations that became active after the first one. */
  readonly changes: number
  /** Commands acknowledged to operators. */
  readonly acknowledged: number
  /** Pages and resolutions that the receiver got in the paging drill, if there was one. */
  readonly notifications?: number
}

/** Every third fresh seed has a database. */
export const ledgerOf = (seed: number): Ledger => (seed % 3 === 0 ? "replicas" : "plain")

/** Two of five fresh seeds have health checks. */
export const hasChecksIn = (seed: number): boolean => seed % 5 < 2

/** Three of eleven fresh seeds have a dependent. */
export const hasDependentIn = (seed: number): boolean => seed % 11 < 3

/** One of 29 fresh seeds has the profile `fast`, whose heartbeats make a run twenty times as long. */
export const isFastIn = (seed: number): boolean => seed % 29 === 0

/** One of seven fresh seeds has a lying witness. */
export const hasLiarIn = (seed: number): boolean => seed % 7 === 4

/** Half of the fresh seeds with a database have slow copies. */
export const hasSlowCopiesIn = (seed: number): boolean => seed % 4 < 2

export function runSeed(options: RunOptions): RunResult {
  const { seed, duration, ledger = "plain", hasChecks = false } = options
  const random = createRandom(Math.imul(seed, 0x9e3779b1) ^ 0x51ed270b)
  const further = seed % 8 === 7 ? "in-order" : seed % 4 === 3 ? "independent" : "none"
  const ofChecks = createRandom(Math.imul(seed, 0x2545f491) ^ 0x3c6ef372)
  const ofCopies = createRandom(Math.imul(seed, 0x27d4eb2f) ^ 0x510e527f)
  const ofTargets = createRandom(Math.imul(seed, 0x846ca68b) ^ 0x6a09e667)
  const ofStops = createRandom(Math.imul(seed, 0x165667b1) ^ 0x1f83d9ab)
  const ofQuestions = createRandom(Math.imul(seed, 0x7feb352d) ^ 0x5be0cd19)
  const plain = drawTopology(random, further, ledger, options.isFast)
  const drawn = seed % 10 === 9 ? withMetro(plain) : plain
  const checked = hasChecks ? withChecks(ofChecks, drawn.tables) : drawn
  const { config, tables } = options.hasDependent ? withDependent(checked.tables) : checked
  const known = new Map<string, Tables>()
  const world = drawWorld(config, random, options, known)
  const changes = new Changes(createRandom(Math.imul(seed, 0x85ebca6b) ^ 0x27d4eb2f), tables, known)
  const edits = new Edits(createRandom(Math.imul(seed, 0xc2b2ae35) ^ 0x165667b1), known, options.edits)
  const usual = ledger === "plain" ? quotaFaults : pick<FaultTable>(random, [replicaFaults, dataFaults])
  const faults = new Faults(world, random, options.table ?? usual, changes, edits)
  const pace = pick(random, [300, 1000, 4000])
  const liar = options.hasLiar ? liarIn(world, tables, seed) : undefined
  const broken = whatBreaks(() => {
    world.start()
    // Most faults should hit replicas that are in sync, and some the first start.
    if (ledger === "replicas") world.run(pick(random, [0, 12_000, 12_000]))
    while (world.now < duration && world.violations.length === 0) {
      world.run(Math.min(duration, 20 + 2 * pace * draw(random)))
      if (options.isAged) askAround(world, ofQuestions)
      faults.next()
      if (liar) liar.lies = world.now % 15_000 < 5000 ? liesWithHonestVotes : []
      if (options.hasSlowCopies && ledger === "replicas" && draw(ofCopies) < 0.3) upsetCopies(world, ofCopies)
      if (options.hasFailingTargets && ledger === "replicas" && draw(ofTargets) < 0.15)
        moveToFailingTarget(world, (from) => from[Math.floor(draw(ofTargets) * from.length)])
      if (options.hasDependent && draw(ofStops) < 0.3) upsetStops(world, ofStops)
      if (hasChecks && draw(ofChecks) < 0.4) upsetChecks(world, ofChecks)
    }
  })
  if (liar) liar.lies = []
  const deceived = liar ? deceivedIn(world) : []
  const bound = Math.max(...[...changes.offered, ...edits.written].map(recoveryBound))
  const files = [config, ...edits.written]
  let recovered =
    options.until === "violation" || broken.length > 0
      ? { stuck: undefined, recovery: 0 }
      : recover(world, faults, bound, files)
  const lacksWitness = files.some(({ witness }) => witness === undefined)
  if (recovered.stuck !== undefined && lacksWitness && changes.reunite(world))
    recovered = recover(world, faults, bound, files)
  if (hasChecks && recovered.stuck === undefined && options.until !== "violation" && broken.length === 0) {
    const misplaced = misplacedByChecks(world, ofChecks)
    const stuck =
      misplaced === undefined
        ? recover(world, faults, bound, files).stuck
        : `${misplaced}: ${overviewOf(world)}`
    recovered = { ...recovered, stuck }
  }
  return {
    seed,
    topology: describeTopology(config),
    violations: [...world.violations, ...broken, ...deceived],
    ...recovered,
    bound,
    simulated: world.now,
    steps: world.steps,
    faults: faults.counts,
    views: world.log.filter((line) => line.event === "view-installed").length,
    takeovers: takeoversIn(world),
    changes: world.newest.version - config.version,
    acknowledged: world.acknowledged,
  }
}

/** A failed assertion would have stopped the node. */
export function whatBreaks(play: () => void): readonly string[] {
  try {
    play()
    return []
  } catch (cause) {
    return [cause instanceof Error ? `assertion: ${cause.stack}` : String(cause)]
  }
}

function drawWorld(
  config: ClusterConfig,
  random: Random,
  options: RunOptions,
  known: ReadonlyMap<string, Tables>,
): World {
  const { seed, rateFactor = 1, adjustment = 0, trace } = options
  const world: World = new World(config, {
    seed,
    lanDelay: pick(random, options.isFast ? [0.1, 0.2] : [0.1, 0.3, 1]),
    wanDelay: pick(random, [2, 10, 40]),
    witnessDelay: pick(random, [5, 15, 60]),
    diskDelay: pick(random, [1, 3, 20]),
    serviceDelay: pick(random, [5, 100]),
    netJitter: pick(random, options.isFast ? [0.1] : [0.1, 0.5]),
    jitter: pick(random, [0, 0.6]),
    rateError: rateFactor * config.timings.rho,
    adjustment,
    healthEvery: 2000,
    readConfiguration: readDocument,
    // In half of the runs no node has its file for others, as with agents of version 0.1.0. A file that a ring
    // has ordered is the exception, because the node stores it (SPEC LC7.4).
    documentOf: ({ checksum }) => {
      const tables = known.get(checksum)
      if (tables === undefined) return undefined
      const document = documentOf(tables)
      const isOrdered = [...world.hosts.values()].some(
        ({ disk }) => disk?.configuration?.document === document,
      )
      return isOrdered || seed % 2 === 1 ? document : undefined
    },
    trace,
    ageing: options.isAged ? drawAges(seed) : undefined,
    cpu: options.hasCosts ? drawCost(seed, config) : undefined,
  })
  world.replicas.sharesNetwork = true
  world.witness.window = pick(random, [0, 50])
  // Half the runs have clocks at both ends of what is allowed, where proofs are tight.
  if (draw(random) < 0.5) {
    for (const host of world.hosts.values())
      host.rate = 1 + pick(random, [-1, 1]) * rateFactor * config.timings.rho
  }
  return world
}

function pick<T>(random: Random, from: readonly [T, ...T[]]): T {
  return from[Math.floor(draw(random) * from.length)] ?? from[0]
}

/** Starts of a service on another node than before. */
export function takeoversIn(world: World): number {
  const last = new Map<unknown, NodeId>()
  let count = 0
  for (const { event, fields, node } of world.log) {
    if (event !== "service-running") continue
    const before = last.get(fields.service)
    if (before !== undefined && before !== node) count += 1
    last.set(fields.service, node)
  }
  return count
}

/** The longest a node is held off after failed attempts to form a ring with it (SPEC R5). */
const holdOffMax = 60_000
/** Starts that may fail or hang, one after another, before a node is found that can. */
const startLimits = 3 * 3000
/** How often an operator repeats a command. */
const commandEvery = 3000

/**
 * P1: by then the slowest of everything has happened once after another: a held-off node is let in again, the wait after a lost record and
 * foreign leases have expired, quorum lease and ticket are waited out, claimants have backed off, a margin has passed.
 */
export function recoveryBound({ timings, sites, services, witness }: ClusterConfig): number {
  const { lease, gatherWait, voiceTtl, mandateTtl, renewal, claimStagger, rho } = timings
  const ttl = stretched(millis(Math.max(voiceTtl, mandateTtl)), rho)
  const ring = stretched(lease, rho) + 2 * gatherWait
  const voice = witness === undefined ? 0 : stretched(voiceTtl, rho) + renewal
  const mandate =
    sites.length === 1 ? 0 : stretched(mandateTtl, rho) + sites.length * (4 * renewal + claimStagger)
  const margin = Math.max(...services.map(({ proof }) => (proof.kind === "self-lease" ? proof.margin : 0)))
  return (
    holdOffMax +
    ttl +
    2 * ring +
    voice +
    mandate +
    stretched(mandateTtl, rho) +
    margin +
    startLimits +
    commandEvery
  )
}

/** `files`: the first one, and all that were written by hand since. */
function recover(
  world: World,
  faults: Faults,
  bound: number,
  files: readonly ClusterConfig[],
): Pick<RunResult, "stuck" | "recovery"> {
  const from = world.now
  faults.mend()
  // A witness that was set back is trusted again by an operator who knows that every lease has expired.
  const leases = files.map(
    ({ timings: { voiceTtl, mandateTtl, rho } }) => Math.max(voiceTtl, 1.4 * mandateTtl) * (1 + 3 * rho),
  )
  world.run(Math.max(...leases))
  // Nor does a service start that comes after one that needs an operator's confirmation.
  const isByPerson = (name: ServiceName): boolean =>
    files.some(({ services }) =>
      services.some(
        (each) => each.name === name && (each.proof.kind === "operator" || each.after?.some(isByPerson)),
      ),
    )
  const wanted = world.config.services.map(({ name }) => name).filter((name) => !isByPerson(name))
  const missing = () => wanted.filter((name) => world.active(name).length !== 1)
  const hasDatabase = world.config.services.some(({ name, replicas }) => replicas && wanted.includes(name))
  const isRecovered = () => (!hasDatabase || takesWrites(world, 200)) && missing().length === 0
  let recovered = isRecovered()
  while (!recovered && world.now - from < bound && world.violations.length === 0) {
    for (const [id, host] of world.hosts) {
      // A node that was added needs the file that names it (SPEC LC7).
      if (hasDatabase && !host.config.nodes.some((node) => node.id === id)) host.config = world.newest
      if (host.node === undefined) world.start(id)
      world.command(id, { kind: "witness-accept" })
      world.command(id, { kind: "node-online", node: host.id })
      world.command(id, { kind: "maintenance-off", service: undefined })
      for (const service of wanted) {
        world.command(id, { kind: "maintenance-off", service })
        world.command(id, { kind: "service-start", service })
        world.command(id, { kind: "service-cleanup", service })
      }
    }
    if (hasDatabase) decideIfAsked(world)
    if (hasDatabase && world.now - from > bound / 2) decideAfterEdit(world, files)
    if (hasDatabase && world.now - from > bound / 2) createIfChosenIsEmpty(world)
    moveCompanions(world)
    if (hasDatabase && world.now - from > bound / 2) moveSharedTicket(world)
    if (world.runUntil(() => missing().length === 0, commandEvery) && hasDatabase)
      takesWrites(world, commandEvery)
    recovered = isRecovered()
  }
  const what = missing().length > 0 ? `${missing().join(", ")} not active` : "no write is acknowledged"
  const recovery = world.now - from
  const problem = recovered ? ignoredTicket(world) : what
  return { stuck: problem && `${problem}: ${overviewOf(world)}`, recovery }
}

/** A live change may have taken the companion's node from a dependent, which never moves its companion. */
function moveCompanions(world: World): void {
  for (const { id, node } of world.hosts.values())
    for (const { nodes, onlyWith = [] } of node?.config.services ?? []) {
      const to = nodes.includes(id) ? undefined : nodes.find((each) => node?.view?.members.includes(each))
      const service = onlyWith.find((name) => world.active(name).includes(id))
      if (to !== undefined && service !== undefined) world.command(id, { kind: "service-move", service, to })
    }
}
