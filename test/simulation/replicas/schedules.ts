/**
 * Schedules for services with replicas, each written for one rule. They return what broke; with all rules in force
 * nothing does. Bundled with the engine, so that a rule can be removed from both.
 */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { nodeId } from "../../../protocol/units.ts"
import type { Schedule } from "../schedules.ts"
import type { World } from "../world/world.ts"
import { waiting } from "./chaos.ts"
import { hazardSchedules } from "./hazard-schedules.ts"
import { acceptLoss, ledger, outcome, settled, started } from "./setup.ts"
import { siteSchedules } from "./site-schedules.ts"
import { switchoverSchedules } from "./switchover-schedules.ts"
import { voterSchedules } from "./voter-schedules.ts"

export { runReplicaChaos } from "./chaos.ts"

/** All nodes of the cluster are in sync, and the first one is the primary. */
export function inSyncWorld(config: ClusterConfig, seed = 1): World {
  const world = started(config, { seed })
  return settled(world, () => setIn(world).length === config.nodes.length, 500)
}

/** The in-sync nodes, according to a node whose membership may act. */
export function setIn(world: World): readonly number[] {
  for (const { node } of world.hosts.values()) {
    if (node?.view?.wasQuorate !== true || node.membership.kind !== "operational") continue
    return node.ordered.inSync?.find(({ service }) => service === ledger)?.nodes ?? []
  }
  return []
}

const other = (id: number): number => 3 - id

/** [RS3] The replica drops out, the primary continues alone and dies, and the replica has old data. */
function oldReplica(config: ClusterConfig): string | undefined {
  const world = inSyncWorld(config)
  world.powerOff(2)
  world.run(5_000)
  world.powerOff(1)
  world.run(1_000)
  world.start(2)
  world.run(30_000)
  if (world.active(ledger).length > 0) return "the replica with old data became the primary"
  world.start(1)
  const isBack = world.runUntil(() => world.active(ledger)[0] === 1, 30_000)
  return outcome(world, isBack, "the last primary did not come back")
}

/** [RS5] The same, but the replica was away when it was dropped: only the memo tells it. */
function reportedByMemo(config: ClusterConfig): string | undefined {
  const world = inSyncWorld(config)
  world.cut(1, 2)
  world.replicas.cuts.add("1>2").add("2>1")
  world.run(8_000)
  const [primary = 1] = world.active(ledger)
  world.powerOff(primary)
  world.run(40_000)
  if (world.active(ledger)[0] === other(primary)) return "a replica that was cut off became the primary"
  return world.violations[0]
}

/** [RS5] The memo has an older set than the disks, because the pair has changed it since without the witness. */
function allRestarted(config: ClusterConfig): string | undefined {
  const world = inSyncWorld(config)
  world.powerOff(2)
  world.run(3_000)
  world.start(2)
  if (!world.runUntil(() => setIn(world).length === 2, 60_000)) return "the replica is not in sync again"
  world.command(1, { kind: "service-move", service: ledger, to: nodeId(2) })
  if (!world.runUntil(() => world.active(ledger)[0] === 2, 20_000)) return "the service did not move"
  world.replicas.cuts.add("2>1")
  // The old primary has 5 s to follow before it leaves the set.
  world.run(10_000)
  world.powerOff(1, 2)
  world.run(500)
  world.start(1)
  world.run(30_000)
  return world.violations[0] ?? (world.active(ledger)[0] === 1 ? "old data were promoted" : undefined)
}

/**
 * [RS4] The replica coordinates, and is cut off when its disk has the set that it joins, which no other node has received. It
 * may be promoted, so the primary must not continue without it.
 */
function joinedUnheard(config: ClusterConfig): string | undefined {
  const world = inSyncWorld(config)
  world.cut(1, "@witness")
  if (!world.runUntil(() => world.core(2).view?.coordinator === 2, 120_000))
    return "node 2 does not coordinate"
  world.replicas.cuts.add("1>2")
  if (!world.runUntil(() => setIn(world).length === 1, 10_000)) return "the replica is still in sync"
  world.replicas.cuts.clear()
  const isJoining = (): boolean => world.core(2).view?.settling.get(ledger)?.nodes.length === 2
  if (!world.runUntil(isJoining, 30_000)) return "the replica does not join"
  for (const link of [0, 1]) world.slowed.set(`2>1/${link}`, () => 10_000)
  const isStored = (): boolean => world.host(2).disk?.inSync?.[0]?.nodes.length === 2
  if (!world.runUntil(isStored, 1_000)) return "the set is not stored"
  world.cut(1, 2)
  world.replicas.cuts.add("1>2").add("2>1")
  if (!world.runUntil(() => world.active(ledger)[0] === 2, 60_000)) return "the replica did not take over"
  return world.violations[0]
}

/** [RS6] An order to wait for no node outlives its control process, and takes effect when the replica is in sync again. */
function lateOrder(config: ClusterConfig): string | undefined {
  const world = inSyncWorld(config)
  world.replicas.lateBy = 10_000
  world.replicas.cuts.add("1>2")
  if (!world.runUntil(() => setIn(world).length === 1, 10_000)) return "the replica is still in sync"
  world.loseControl(1)
  world.replicas.cuts.clear()
  world.run(100)
  world.connectControl(1)
  if (!world.runUntil(() => setIn(world).length === 2, 30_000)) return "the replica is not in sync again"
  world.run(10_000)
  return world.violations[0]
}

/** [RS7] A disk loses most of its writes, and then the primary dies. */
function lyingDisk(config: ClusterConfig): string | undefined {
  const world = inSyncWorld(config)
  world.run(2_000)
  world.loseWrites(world.host(2), ledger, 10_000)
  world.powerOff(1)
  world.run(20_000)
  return world.violations[0]
}

/**
 * [RS3] The old primary cannot be stopped while another node takes over. Then the agent of that node is restarted and
 * forgets its assignment, so the members continue that of the old primary.
 */
function overtaken(config: ClusterConfig): string | undefined {
  const world = inSyncWorld(config)
  world.services.stopFailing.add(`1:${ledger}`)
  world.cut(1, 2)
  world.cut(1, "@witness")
  world.replicas.cuts.add("1>2").add("2>1")
  if (!world.runUntil(() => world.active(ledger)[0] === 2, 60_000)) return "the replica did not take over"
  world.run(3_000)
  world.kill(2)
  world.run(100)
  world.start(2)
  world.heal()
  world.replicas.cuts.clear()
  world.run(3_000)
  world.services.stopFailing.clear()
  const isBack = world.runUntil(() => world.active(ledger)[0] === 2 && setIn(world).length === 2, 60_000)
  return (
    world.violations[0] ??
    (isBack ? undefined : `the last primary did not come back, in sync: ${setIn(world)}`)
  )
}

/** [RS3] The same with an old primary that is unaware that it lost its rights, because its whole machine was frozen. */
function stoodStill(config: ClusterConfig): string | undefined {
  const world = inSyncWorld(config)
  world.suspend(1)
  world.replicas.cuts.add("1>2").add("2>1")
  if (!world.runUntil(() => world.active(ledger)[0] === 2, 60_000)) return "the replica did not take over"
  world.run(3_000)
  world.cut(2, "@witness")
  world.kill(2)
  world.start(2)
  // The two form a ring at once, while the old rights are still valid.
  world.run(400)
  world.resumeUnaware(1)
  world.replicas.cuts.clear()
  const isBack = world.runUntil(() => world.active(ledger)[0] === 2, 30_000)
  return isBack ? undefined : "the former primary goes on"
}

/** [RS17] An accepted loss does not apply to the sets that come after it. */
function acceptedOnce(config: ClusterConfig): string | undefined {
  const world = inSyncWorld(config)
  for (const id of [2, 3]) world.replicas.cuts.add(`1>${id}`)
  world.run(4_000)
  world.powerOff(1)
  world.run(5_000)
  if (world.active(ledger).length > 0) return "old data were promoted"
  acceptLoss(world, 2)
  if (!world.runUntil(() => world.active(ledger)[0] === 2, 20_000))
    return "the accepted data were not promoted"
  world.replicas.cuts.clear()
  world.start(1)
  if (!world.runUntil(() => setIn(world).length === 3, 60_000)) return "the others are not in sync"
  world.command(2, { kind: "service-move", service: ledger, to: nodeId(3) })
  if (!world.runUntil(() => world.active(ledger)[0] === 3, 20_000)) return "the service did not move"
  world.replicas.cuts.add("3>2")
  world.run(4_000)
  world.powerOff(3)
  world.run(20_000)
  return world.violations[0] ?? (world.active(ledger)[0] === 1 ? undefined : "no in-sync node took over")
}

/** [RS11] The only replica drops out, and writes must wait for it. */
function onlyPrimary(config: ClusterConfig): string | undefined {
  const world = inSyncWorld(waiting(config))
  world.powerOff(2)
  world.run(5_000)
  return world.violations[0]
}

/** [RS11] The same after a takeover: the new primary has no replica from the start. */
function onlySuccessor(config: ClusterConfig): string | undefined {
  const world = inSyncWorld(waiting(config))
  // The old primary diverges, and so has to leave the set and join it again.
  world.replicas.cuts.add("1>2")
  world.run(100)
  world.powerOff(1)
  if (!world.runUntil(() => world.active(ledger)[0] === 2, 20_000)) return "the replica did not take over"
  world.run(2_000)
  const before = world.books.count(ledger)
  world.replicas.cuts.clear()
  world.start(1)
  if (!world.runUntil(() => setIn(world).length === 1, 60_000)) return "diverged data stays in the set"
  if (!world.runUntil(() => setIn(world).length === 2, 60_000))
    return "the former primary is not in sync again"
  const isEarly = world.books.count(ledger) > before
  return world.violations[0] ?? (isEarly ? "writes did not wait until a replica was in sync" : undefined)
}

export const replicaSchedules = {
  "only-primary": { layout: "1x2", play: onlyPrimary },
  "only-successor": { layout: "1x2", play: onlySuccessor },
  "old-replica": { layout: "1x2", play: oldReplica },
  "told-by-memo": { layout: "1x2", play: reportedByMemo },
  "all-restarted": { layout: "1x2", play: allRestarted },
  "joined-unheard": { layout: "1x2", play: joinedUnheard },
  "late-order": { layout: "1x2", play: lateOrder },
  "lying-disk": { layout: "1x2", play: lyingDisk },
  overtaken: { layout: "1x2", play: overtaken },
  "stood-still": { layout: "1x2", play: stoodStill },
  "accepted-once": { layout: "1x3", play: acceptedOnce },
  ...hazardSchedules,
  ...siteSchedules,
  ...switchoverSchedules,
  ...voterSchedules,
} satisfies Record<string, Schedule>
