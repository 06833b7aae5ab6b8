/**
 * Faults of a database's disks and copies (SPEC I9, I10). Each one hits a cluster that is in sync, because only
 * then is it certain who remembers which writes. A fault returns the promise that the cluster broke, if any.
 */
import { draw, type Random } from "../../../node-agent/core/step/random.ts"
import { rejoinSteps } from "../../../node-agent/simulation/replicas/rejoin.ts"
import { type NodeId, serviceName } from "../../../protocol/units.ts"
import { restart } from "../quorum/outdated-record.ts"
import { answerAt } from "../world/status.ts"
import type { Snapshot, World } from "../world/world.ts"
import { takesWrites } from "./replicas.ts"

const ledger = serviceName("ledger")

/** Time in ms after which the nodes, and the witness, must remember a write (docs/reference/limits.md). */
const rememberedAfter = { nodes: 4_000, witness: 100_000 }

interface Scene {
  readonly world: World
  readonly pick: ReturnType<typeof picker>
  readonly all: readonly NodeId[]
  readonly primary: NodeId
  readonly replica: NodeId
}

export const picker =
  (random: Random) =>
  <T>(from: readonly T[]): T => {
    const found = from[Math.floor(draw(random) * from.length)]
    if (found === undefined) throw new Error("nothing to pick from")
    return found
  }

export const diskFaults = {
  "data-reverted"(scene) {
    const snapshot = olderBy(scene, rememberedAfter.nodes)
    scene.world.revert(snapshot, "data")
    returnFirst(scene, snapshot.id, alsoLost(scene, snapshot.id))
  },
  "machine-reverted"(scene) {
    const { world, pick, all } = scene
    const age = pick([rememberedAfter.nodes, rememberedAfter.nodes, rememberedAfter.witness])
    const snapshot = olderBy(scene, age)
    world.revert(snapshot, "data-and-state")
    // The manual asks for this, but an operator may not know it.
    if (pick([true, false])) world.loseDisk(snapshot.id)
    const others = alsoLost(scene, snapshot.id)
    const delay = pick(delays)
    const isAlone = others.length === all.length - 1 && delay > 0 && world.config.witness !== undefined
    if (isAlone && age < rememberedAfter.witness) world.books.excuse(snapshot.id, ledger)
    returnFirst(scene, snapshot.id, others, delay)
  },
  "data-wiped"(scene) {
    const id = scene.pick(scene.all)
    scene.world.wipe(id, ledger)
    returnFirst(scene, id, alsoLost(scene, id))
  },
  /** A point-in-time restore. The later writes are given up, but one copy of them has to stay. */
  "data-restored"({ world, pick, all, primary }) {
    for (const id of all) world.command(id, { kind: "service-stop", service: ledger })
    world.run(3_000)
    const count = Math.min(pick([10, 200, 2_000]), world.books.count(ledger) - 1)
    world.loseWrites(world.host(primary), ledger, count)
    world.run(3_000)
    world.command(primary, { kind: "service-accept-loss", service: ledger, node: primary })
    world.run(1_000)
    for (const id of all) world.command(id, { kind: "service-start", service: ledger })
  },
  /** Intact data must not be refused. */
  "all-lost"(scene) {
    const id = scene.pick(scene.all)
    scene.world.powerOff(id)
    returnFirst(scene, id, without(scene.all, id))
  },
  "rewind-fails"(scene) {
    const { world, primary } = scene
    world.replicas.instance(primary, ledger).write(10)
    world.powerOff(primary)
    takesWrites(world, 30_000)
    world.run(3_000)
    interruptRejoin(scene, primary)
  },
  "copy-fails"(scene) {
    const { world, replica } = scene
    world.powerOff(replica)
    world.run(8_000)
    world.replicas.instance(replica, ledger).needsCopy = true
    interruptRejoin(scene, replica)
  },
  "batch-job"({ world, pick, all, primary }) {
    const before = world.books.newest(ledger)
    for (const id of all) world.replicas.instance(id, ledger).speed = pick([3, 6])
    world.replicas.instance(primary, ledger).write(pick([400, 1_000]))
    world.run(pick([2_500, 6_000]))
    if (world.books.newest(ledger)?.nodes.length !== before?.nodes.length)
      return "a replica that made progress has left the in-sync set"
    if (before?.nodes.length === 1 || pick([true, false])) return undefined
    world.powerOff(primary)
    return world.runUntil(() => world.active(ledger).length === 1, 90_000) ? undefined : "no failover"
  },
  /** The agent was restarted after the snapshot, so its peers reject the reverted machine (SPEC V12.14). */
  "machine-rejected"(scene) {
    const { world, pick, all } = scene
    const snapshot = world.snapshot(pick(all), ledger)
    const { id } = snapshot
    for (let count = pick([1, 2]); count > 0; count -= 1) restart(world, id)
    takesWrites(world, 60_000)
    world.run(rememberedAfter.nodes)
    tolerateRepeatedRings(world, snapshot)
    world.revert(snapshot, "data-and-state")
    world.start(id)
    world.run(5_000)
    if (!isRejected(world, id)) return "the outdated record was not noticed"
    for (let count = pick([0, 1, 3]); count > 0; count -= 1) restart(world, id)
    // The operator follows the advice of the status, unless the restarts have got the node accepted.
    world.kill(id)
    if (pick([true, false])) world.loseDisk(id)
    returnFirst(scene, id, alsoLost(scene, id))
    world.run(5_000)
    if (isRejected(world, id)) {
      world.kill(id)
      world.loseDisk(id)
    }
    return undefined
  },
} satisfies Record<string, (scene: Scene) => string | undefined>

export type DiskFaultKind = keyof typeof diskFaults

export const without = (ids: readonly NodeId[], id: NodeId): readonly NodeId[] =>
  ids.filter((each) => each !== id)

function olderBy({ world, pick, all }: Scene, age: number) {
  const snapshot = world.snapshot(pick(all), ledger)
  world.run(age)
  return snapshot
}

/**
 * A reverted node counts its forgotten starts again, and so repeats the ids of the rings that it represented in
 * them. It may differ from itself in those rings. All other rings are checked as usual.
 */
function tolerateRepeatedRings(world: World, { id, state }: Snapshot): void {
  const kept = state.disk?.incarnation ?? 0
  const latest = world.host(id).disk?.incarnation ?? 0
  const reports: Readonly<Record<string, RegExp>> = {
    R9: new RegExp(String.raw`^ring \d+\.${id}\.(\d+) `),
    I4: new RegExp(String.raw`^nodes ${id} and ${id} differ at \d+\.${id}\.(\d+)\|`),
  }
  world.tolerate((rule, what) => {
    const incarnation = Number(reports[rule]?.exec(what)?.[1])
    return incarnation > kept && incarnation <= latest
  })
}

const isRejected = (world: World, id: NodeId): boolean =>
  answerAt(world, id).status.peers.some((peer) => peer.knows_later_start)

const alsoLost = ({ pick, all, primary }: Scene, id: NodeId): readonly NodeId[] =>
  without(pick([[], [primary], all, all]), id)

/** Time in ms. The longest lets a node get the witness's vote. */
const delays = [0, 3_000, 70_000]

/** The others lose power, return later than `first`, and may then need a crash recovery. */
function returnFirst(
  { world, pick }: Scene,
  first: NodeId,
  others: readonly NodeId[],
  delay = pick(delays),
): void {
  world.powerOff(...others)
  world.start(first)
  world.run(delay)
  for (const id of others) {
    world.replicas.unstartable.add(`${id}:${ledger}`)
    world.after(pick([0, 6_000]), () => world.replicas.unstartable.delete(`${id}:${ledger}`))
    world.start(id)
  }
}

function interruptRejoin({ world, pick }: Scene, id: NodeId): void {
  const instance = world.replicas.instance(id, ledger)
  const step = pick(rejoinSteps)
  const cause = pick(["error", "power", "agent", "source", "source-for-good"] as const)
  if (cause === "error") instance.failsAt = step
  world.start(id)
  world.runUntil(() => instance.rejoinStep === step, 15_000)
  if (cause === "power") world.powerOff(id)
  else if (cause === "agent") world.kill(id)
  else if (cause !== "error") world.powerOff(...without(world.active(ledger), id))
  world.run(cause === "source-for-good" ? 30_000 : pick([500, 8_000]))
  if (cause !== "source-for-good" || world.active(ledger).length > 0) return
  world.command(id, { kind: "service-accept-loss", service: ledger, node: id })
  world.run(15_000)
}

/** The faults that cost no data, for use amid all others. Each ends by itself. */
export function upsetCopies(world: World, random: Random): void {
  const pick = picker(random)
  const instance = world.replicas.instance(pick([...world.hosts.keys()]), ledger)
  world.replicas.stepTime = pick([20, 500])
  instance.write(pick([0, 300]))
  instance.speed = pick([3, 20])
  instance.failsAt = pick(rejoinSteps)
  world.after(pick([1_000, 8_000]), () => {
    instance.speed = Number.POSITIVE_INFINITY
    instance.failsAt = undefined
  })
}
