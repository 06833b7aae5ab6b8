/**
 * One schedule for each way in which sites could lose acknowledged writes (SPEC RS19, RS20, RS23 to RS25). Each starts
 * with all nodes in sync and the primary on node 1.
 */
import { awaitedIn } from "../../../node-agent/core/replicated/in-sync.ts"
import type { InSyncSet } from "../../../node-agent/core/step/replica.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { nodeId } from "../../../protocol/units.ts"
import { takesWrites } from "../faults/replicas.ts"
import type { Schedule } from "../schedules.ts"
import type { World } from "../world/world.ts"
import { everywhere } from "./chaos.ts"
import { hasTicket, ledger, main, pairs, settled, singles, started, threeSites } from "./setup.ts"

function allInSync(config: ClusterConfig): World {
  const world = started(everywhere(config))
  const isWhole = (): boolean =>
    config.nodes.every(({ id }) => storedOn(world, id)?.nodes.length === config.nodes.length)
  return settled(world, isWhole, 1_000)
}

function storedOn(world: World, id: number): InSyncSet | undefined {
  return world.host(id).disk?.inSync?.find(({ service }) => service === ledger)
}

const isAwaited = (world: World, id: number, { by }: { readonly by: number }): boolean =>
  awaitedIn(storedOn(world, by)).includes(nodeId(id))

/** From now on, messages of these kinds between sites do not reach the node. All others do. */
function lose(world: World, to: number, ...kinds: readonly ("word" | "replicas")[]): void {
  const send = world.network.send.bind(world.network)
  world.network.send = (from, datagram) => {
    const isLost = (kind: string): boolean => Buffer.from(datagram.bytes).includes(`{"kind":"${kind}"`)
    if (datagram.to !== to || !kinds.some(isLost)) send(from, datagram)
  }
}

/** North is lost with everything that it knows, and the others may do what they can. */
function endWithoutNorth(world: World): string | undefined {
  world.powerOff(...world.config.nodes.filter(({ site }) => site === "north").map(({ id }) => id))
  world.heal()
  world.witnessUp = true
  world.run(15_000)
  return world.violations[0]
}

function cutOffNorth(world: World): void {
  world.cut("north", "south")
  world.cut("north", "@witness")
}

/** [RS24.2] North reaches no other voter, so only north knows that node 2 leaves. */
function leavingUnheard(config: ClusterConfig): string | undefined {
  const world = allInSync(config)
  cutOffNorth(world)
  world.replicas.cuts.add("1>2")
  world.run(2_500)
  return endWithoutNorth(world)
}

/** [RS24.3] The same for one of two nodes at south, while the other one follows. */
function oneOfTwoLeaves(config: ClusterConfig): string | undefined {
  const world = allInSync(config)
  lose(world, 3, "replicas")
  lose(world, 4, "replicas")
  world.cut("north", "@witness")
  world.replicas.cuts.add("1>4")
  world.run(2_500)
  world.powerOff(3)
  return endWithoutNorth(world)
}

/** [RS24.4] The primary is assigned again while no other voter hears of it. */
function assignedUnheard(config: ClusterConfig): string | undefined {
  const world = allInSync(config)
  const before = storedOn(world, 1)
  world.command(1, { kind: "service-stop", service: ledger })
  if (!world.runUntil(() => world.active(ledger).length === 0, 5_000)) return "the service did not stop"
  world.run(1_000)
  lose(world, 2, "replicas")
  world.cut("north", "@witness")
  world.replicas.cuts.add("1>2")
  world.command(1, { kind: "service-start", service: ledger })
  if (!world.runUntil(() => storedOn(world, 1) !== before, 5_000)) return "the service was not assigned"
  world.run(2_000)
  return endWithoutNorth(world)
}

/** [RS24.1] South knows that its node leaves. North does not learn of it, and a majority may still consider the data valid. */
function leavingKeepsData(config: ClusterConfig): string | undefined {
  const world = allInSync(config)
  let mayReplace = false
  const carryOut = world.replicas.carryOut.bind(world.replicas)
  world.replicas.carryOut = (host, effect) => {
    if (host.id === 2 && effect.order.kind === "follow") mayReplace ||= effect.order.mayReplace
    carryOut(host, effect)
  }
  world.witnessUp = false
  lose(world, 1, "word")
  world.replicas.cuts.add("1>2")
  if (!world.runUntil(() => storedOn(world, 2)?.leaving !== undefined, 5_000)) return "node 2 does not leave"
  world.run(2_000)
  return mayReplace ? "the data of a leaving node may be replaced" : world.violations[0]
}

/** [RS24.5] Node 2 catches up, and its site does not hear that it joins. That site would have its data replaced. */
function joinsUnheard(config: ClusterConfig): string | undefined {
  const world = allInSync(config)
  world.replicas.cuts.add("1>2")
  if (!world.runUntil(() => !isAwaited(world, 2, { by: 2 }), 10_000)) return "node 2 does not leave"
  lose(world, 2, "replicas")
  world.replicas.cuts.clear()
  if (!world.runUntil(() => isAwaited(world, 2, { by: 1 }), 20_000)) return "node 2 does not join"
  const isInSync = world.runUntil(() => storedOn(world, 1)?.nodes.length === 2, 3_000)
  return isInSync ? "node 2 is in sync, and its site does not know" : world.violations[0]
}

/**
 * [RS19] [RS23] North continues alone, and only west knows. South gets the vote of west without its confirmation, and has
 * only an old heartbeat from there.
 */
function voteWithoutWord(config: ClusterConfig): string | undefined {
  const world = allInSync(config)
  lose(world, 2, "word", "replicas")
  world.replicas.cuts.add("1>2").add("1>3")
  if (!world.runUntil(() => awaitedIn(storedOn(world, 1)).length === 1, 10_000)) return "north is not alone"
  if (!takesWrites(world, 2_000)) return "writes did not go on"
  world.powerOff(1)
  if (!world.runUntil(() => hasTicket(world, 2), 30_000)) return "south did not get the ticket"
  world.run(5_000)
  return world.violations[0]
}

/**
 * [RS23] The machine at north stands still while west elects south. Then north, whose ticket seems valid, asks west to store
 * that node 2 leaves.
 */
function wordBelowVote(config: ClusterConfig): string | undefined {
  const world = allInSync(config)
  world.replicas.cuts.add("1>2")
  if (!world.runUntil(() => storedOn(world, 1)?.leaving !== undefined, 5_000)) return "node 2 does not leave"
  world.suspend(1)
  world.cut(1, 2)
  world.cut(1, 3)
  // The replica at south is slow to start, so that south orders no set yet.
  world.replicas.unstartable.add(`2:${ledger}`)
  world.replicas.end(world.host(2), ledger)
  world.replicas.unstartable.add(`3:${ledger}`)
  world.replicas.end(world.host(3), ledger)
  if (!world.runUntil(() => hasTicket(world, 2), 30_000)) return "south did not get the ticket"
  world.heal()
  world.cut(1, 2)
  world.cut(2, 3)
  world.resumeUnaware(1)
  const isDropped = world.runUntil(() => !isAwaited(world, 2, { by: 1 }), 4_000)
  return isDropped ? "north stopped waiting for node 2, which south may promote" : world.violations[0]
}

/** [RS23] South hears that its node leaves, cannot store that, and loses power. */
function wordFromMemory(config: ClusterConfig): string | undefined {
  const world = allInSync(config)
  world.witnessUp = false
  world.host(2).diskFull = true
  world.replicas.cuts.add("1>2")
  world.run(3_000)
  world.powerOff(1, 2)
  world.host(2).diskFull = false
  world.start(2)
  return endWithoutNorth(world)
}

/** [RS23] West has named the set in which node 2 leaves. Its confirmation is valid no longer than its vote. */
function wordOutlivesVote(config: ClusterConfig): string | undefined {
  const world = allInSync(config)
  const words = () => world.core(1).tickets.get(main)?.words ?? []
  if (words().length === 0) return "north has no words"
  world.cut(1, 3)
  world.run(config.timings.mandateTtl + 500)
  return words().some(({ voter }) => voter === "west")
    ? "the word of west outlives its vote"
    : world.violations[0]
}

/** [RS25.1] A claim of node 1 with a memo is held up. It arrives after node 2 has taken over and has written a newer one. */
function lateMemo(config: ClusterConfig): string | undefined {
  const world = allInSync(config)
  const receive = world.witness.receive.bind(world.witness)
  let arrive: (() => void) | undefined
  world.witness.receive = (summary, ...rest) => {
    const hasMemo = summary.claims.some((claim) => claim.kind === "mandate" && claim.memo !== undefined)
    if (summary.node !== 1 || !hasMemo) receive(summary, ...rest)
    else arrive = () => receive(summary, ...rest)
  }
  world.cut("south", "@witness")
  lose(world, 3, "replicas")
  lose(world, 4, "replicas")
  world.replicas.cuts.add("1>4").add("2>3").add("2>4")
  if (!world.runUntil(() => arrive !== undefined, 5_000)) return "node 1 writes no memo"
  world.powerOff(1)
  if (!world.runUntil(() => world.active(ledger)[0] === 2, 30_000)) return "node 2 did not take over"
  if (!takesWrites(world, 10_000)) return "writes did not go on"
  world.powerOff(2)
  world.run(1_000)
  arrive?.()
  return endWithoutNorth(world)
}

/**
 * [RS20] A primary that cannot be stopped outlives the ticket of its site, and then loses the replica beside it. Its site must not
 * drop that replica: the next holder orders the sets now.
 */
function setWithoutTicket(config: ClusterConfig): string | undefined {
  const world = allInSync(config)
  world.services.stopFailing.add(`1:${ledger}`)
  cutOffNorth(world)
  world.cut("south", "@witness")
  if (!world.runUntil(() => !hasTicket(world, 1), 30_000)) return "north kept the ticket"
  const before = storedOn(world, 1)?.number
  world.replicas.cuts.add("1>2")
  const isChanged = world.runUntil(() => storedOn(world, 1)?.number !== before, 3_000)
  return isChanged ? "a site without the ticket ordered a set" : world.violations[0]
}

export const hazardSchedules = {
  "leaving-unheard": { ...singles, play: leavingUnheard },
  "one-of-two-leaves": { ...pairs, play: oneOfTwoLeaves },
  "assigned-unheard": { ...singles, play: assignedUnheard },
  "leaving-keeps-data": { ...singles, play: leavingKeepsData },
  "joins-unheard": { ...singles, play: joinsUnheard },
  "vote-without-word": { ...threeSites, play: voteWithoutWord },
  "word-below-vote": { ...threeSites, play: wordBelowVote },
  "word-from-memory": { ...singles, play: wordFromMemory },
  "word-outlives-vote": { ...threeSites, play: wordOutlivesVote },
  "late-memo": { ...pairs, play: lateMemo },
  "set-without-ticket": { ...pairs, play: setWithoutTicket },
} satisfies Record<string, Schedule>
