/**
 * One seed of disk faults. After each fault all nodes must be in sync again. No operator helps with that, unless
 * writes were lost that nobody could remember.
 */

import { createRandom } from "../../../node-agent/core/step/random.ts"
import { contains } from "../../../node-agent/simulation/replicas/writes.ts"
import { configOf } from "../../support/layouts.ts"
import { drawAges } from "../age/ages.ts"
import { everywhere, replicated, waiting } from "../replicas/chaos.ts"
import { acceptLoss, ledger } from "../replicas/setup.ts"
import { drawCost } from "../ring/costs.ts"
import { World } from "../world/world.ts"
import { overviewOf } from "./chaos.ts"
import { type DiskFaultKind, diskFaults, picker, without } from "./disks.ts"
import { takesWrites } from "./replicas.ts"
import { type RunOptions, type RunResult, recoveryBound, takeoversIn, whatBreaks } from "./run.ts"

const allKinds = Object.keys(diskFaults) as readonly DiskFaultKind[]

/** One fault for this many ms of a run's duration. */
const faultEvery = 15_000

export function runDiskSeed(
  { seed, duration, trace, isAged, hasCosts }: RunOptions,
  kinds = allKinds,
): RunResult {
  const pick = picker(createRandom(Math.imul(seed, 0x9e3779b1) ^ 0x6a09e667))
  const layout = pick(["1x2", "1x2", "1x3", "2x1", "2x2"] as const)
  const isSpread = layout.startsWith("2") && pick([true, true, false])
  const isWaiting = (isSpread || layout !== "2x1") && pick([true, false, false])
  const plain = replicated(isSpread ? everywhere(configOf(layout)) : configOf(layout))
  const ageing = isAged ? drawAges(seed) : undefined
  const cpu = hasCosts ? drawCost(seed, plain) : undefined
  const world = new World(isWaiting ? waiting(plain) : plain, {
    seed,
    trace,
    ageing,
    cpu,
    jitter: pick([0, 0.6]),
  })
  world.replicas.stepTime = 500
  const all = [...world.hosts.keys()]
  const inSync = isSpread || layout.startsWith("1") ? all.length : all.length / 2
  const bound = recoveryBound(world.config)
  const faults = new Map<DiskFaultKind, number>()
  const story: string[] = []
  let recovery = 0
  let stuck: string | undefined
  const broken = whatBreaks(() => {
    stuck = recover(world, inSync, bound)
    while (story.length * faultEvery < duration && stuck === undefined && world.violations.length === 0) {
      world.run(pick([500, 3_000]))
      const kind = pick(kinds)
      if (kind === "batch-job") awaitAllVotes(world, bound)
      const primary = pick(world.active(ledger))
      faults.set(kind, (faults.get(kind) ?? 0) + 1)
      story.push(`${kind} at t=${world.now.toFixed(0)}`)
      stuck = diskFaults[kind]({ world, pick, all, primary, replica: pick(without(all, primary)) })
      const from = world.now
      stuck ??= recover(world, inSync, bound)
      recovery = Math.max(recovery, world.now - from)
    }
  })
  return {
    ...{ seed, stuck, recovery, bound, faults, changes: 0, simulated: world.now, steps: world.steps },
    hasDiskFaults: true,
    topology: `${layout}, ${inSync} in sync${isWaiting ? ', alone = "wait"' : ""}; ${story.join(", ")}`,
    violations: [...world.violations, ...broken],
    views: world.log.filter((line) => line.event === "view-installed").length,
    takeovers: takeoversIn(world),
    acknowledged: world.acknowledged,
  }
}

/** Returns what is still wrong after `bound` ms. */
function recover(world: World, inSync: number, bound: number): string | undefined {
  const { books, hosts, replicas } = world
  const instances = [...hosts.keys()].map((id) => replicas.instance(id, ledger))
  for (const each of instances) Object.assign(each, { failsAt: undefined, speed: Number.POSITIVE_INFINITY })
  for (const { id, node } of hosts.values()) if (node === undefined) world.start(id)
  for (const from = world.now; world.now - from < bound && world.violations.length === 0;) {
    const written = takesWrites(world, 1_000) ? books.last(ledger) : undefined
    world.run(2_000)
    const isEverywhere = written !== undefined && instances.every(({ data }) => contains(data, written))
    if (isEverywhere && books.newest(ledger)?.nodes.length === inSync && takesWrites(world, 200)) {
      books.endExcuses()
      return undefined
    }
    if (world.now - from > 30_000) resolveLoss(world)
  }
  const data = instances.map(({ data, role }) => `${role} ${data?.epoch}/${data?.length}`)
  return `not in sync: set ${books.newest(ledger)?.nodes}; ${data.join(", ")}; ${overviewOf(world)}`
}

/** An operator decides where the fault has left no choice without a loss. */
function resolveLoss(world: World): void {
  const { books, hosts, replicas } = world
  const dataOn = (id: number) => replicas.instance(world.host(id).id, ledger).data
  const [primary] = world.active(ledger)
  if (primary === undefined) {
    acceptWitness(world)
    if (books.newest(ledger)?.nodes.some((id) => contains(dataOn(id), books.last(ledger)))) return
    const [node] = [...hosts.keys()].sort((a, b) => (dataOn(b)?.length ?? 0) - (dataOn(a)?.length ?? 0))
    if (node !== undefined) acceptLoss(world, node)
  } else if (books.hasExcusedLoss)
    for (const id of hosts.keys()) if (!contains(dataOn(primary), dataOn(id))) world.reinit(id, ledger)
}

/**
 * For a fault that demands a failover. The status promises none while the witness is quarantined, or while a node that has
 * lost its record has no vote of its own (SPEC V12).
 */
function awaitAllVotes(world: World, bound: number): void {
  acceptWitness(world)
  const hasRecords = () => [...world.hosts.values()].every(({ node }) => node?.view?.recordLost.length === 0)
  if (!hasRecords() && world.runUntil(hasRecords, bound)) world.run(3_000)
}

/** A site that has lost its state trusts no witness, and its status asks for this (SPEC W6.9). */
function acceptWitness(world: World): void {
  for (const { id, node } of world.hosts.values())
    if (node?.durable.state.pinLost === true) world.command(id, { kind: "witness-accept" })
}
