/** Switchovers that fail on their target (SPEC RS41, RS42). Each starts with the primary on node 1. */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { type Plain, resource, service } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { takesWrites } from "../faults/replicas.ts"
import type { Schedule } from "../schedules.ts"
import type { World } from "../world/world.ts"
import { isActive, ledger, moveTicket, outcome, setAt, settled, started } from "./setup.ts"

/** The first resources: one that can block writes, and a user's own program, which cannot. */
export const firstResources = {
  postgresql: { kind: "postgresql", name: "data", data: "/srv/ledger" },
  command: resource("data", { replica: ["/usr/bin/ledgerctl", "replica"] }),
}

/** A database, a pooler and an application. */
export function withPooler(first: Plain = firstResources.postgresql, keys: Plain = {}): Plain {
  const resources = [first, resource("pooler"), resource("application")]
  return {
    timings: calmRing,
    service: [service(ledger, { ...selfLease, replicas: true, resource: resources, ...keys })],
  }
}

export function beforeSwitchover(config: ClusterConfig): World {
  const world = started(config, { sharesNetwork: true })
  const isSpread = config.services[0]?.otherSites !== undefined
  const wanted = config.nodes.filter(({ site }) => isSpread || site === config.nodes[0]?.site)
  settled(world, () => isActive(world, 1) && setAt(world, 1).length === wanted.length, 3_000)
  reportDetails(world, 1)
  return world
}

/** A real driver reports details, and they take the place of the primary's last report when it stops. */
export function reportDetails(world: World, id: number): void {
  const told = { kind: "details", details: { timeline: 1 } } as const
  world.event(nodeId(id), { kind: "replica-told", service: ledger, told })
}

/** The start of the pooler takes `takes` ms on these nodes, and then fails. */
export function breakPooler(world: World, ids: readonly number[], takes = 5): void {
  for (const id of ids) world.services.resources.laterStarts.set(`${id}:${ledger}`, [{ takes, fails: true }])
}

export function moveService(world: World, to: number): void {
  world.command(1, { kind: "service-move", service: ledger, to: nodeId(to) })
}

export const isPromoted = (world: World, id: number): boolean =>
  world.replicas.instance(nodeId(id), ledger).role === "primary"

/** Whether all resources run on the node, and clients can write. */
export function serves(world: World, id: number, within: number): boolean {
  const isRunning = (): boolean => world.host(id).node?.activations.get(ledger)?.phase === "running"
  return world.runUntil(() => isRunning() && isActive(world, id), within) && takesWrites(world, 3_000)
}

/** The old primary needs this many ms to restart as a replica. */
export function slowRestart(world: World, takes: number): void {
  world.replicas.unstartable.add(`1:${ledger}`)
  world.after(takes, () => world.replicas.unstartable.delete(`1:${ledger}`))
}

/** The target dies while its pooler starts, and before the old primary has restarted. */
function targetDies(config: ClusterConfig): string | undefined {
  const world = beforeSwitchover(config)
  breakPooler(world, [2], 10_000)
  slowRestart(world, 4_000)
  moveService(world, 2)
  if (!world.runUntil(() => isPromoted(world, 2), 5_000)) return "the target was not promoted"
  world.run(2_500)
  world.powerOff(2)
  return outcome(world, serves(world, 1, 30_000), "the service did not return")
}

/** Node 3 takes over from the target, with writes in flight that the old primary has never received. */
function secondTarget(config: ClusterConfig): string | undefined {
  const world = beforeSwitchover(config)
  breakPooler(world, [2], 10_000)
  world.services.resources.laterStarts.set(`3:${ledger}`, [{ takes: 500, fails: false }])
  world.replicas.cuts.add("2>1").add("3>1")
  moveService(world, 2)
  if (!world.runUntil(() => isPromoted(world, 2), 5_000)) return "the target was not promoted"
  world.run(1_000)
  world.powerOff(2)
  return outcome(world, serves(world, 3, 30_000), "node 3 did not take over")
}

/** Without `other_sites`, the ticket moves to a site where the pooler fails on both nodes. */
function siteFailsToStart(config: ClusterConfig): string | undefined {
  const world = beforeSwitchover(config)
  breakPooler(world, [3, 4])
  moveTicket(world, 1, "south")
  if (!world.runUntil(() => isPromoted(world, 3), 10_000)) return "the target was not promoted"
  return outcome(world, serves(world, 1, 30_000), "the service did not return")
}

/** The application writes in order to start, and the old primary never restarts. */
function startWrites(config: ClusterConfig): string | undefined {
  const world = beforeSwitchover(config)
  world.services.resources.laterStarts.set(`2:${ledger}`, [{ takes: 5, fails: false, writes: true }])
  world.replicas.unstartable.add(`1:${ledger}`)
  moveService(world, 2)
  return outcome(world, serves(world, 2, 15_000), "the service did not start")
}

/** A firewall keeps the old primary from following the target, whose pooler takes long to fail. */
function cannotFollow(config: ClusterConfig): string | undefined {
  const world = beforeSwitchover(config)
  breakPooler(world, [2], 8_000)
  world.replicas.cuts.add("2>1")
  moveService(world, 2)
  if (!world.runUntil(() => isPromoted(world, 2), 5_000)) return "the target was not promoted"
  const hasReturned = world.runUntil(() => isPromoted(world, 1), 30_000)
  return outcome(world, hasReturned && serves(world, 1, 10_000), "the service did not return")
}

/** The old primary is rebooted, and has left the set long before it is back. */
function returnsLater(config: ClusterConfig): string | undefined {
  const world = beforeSwitchover(config)
  breakPooler(world, [2])
  world.event(nodeId(1), { kind: "stop-requested" })
  if (!world.runUntil(() => setAt(world, 2).join() === "2", 30_000)) return "node 1 stayed in the set"
  world.run(10_000)
  world.powerOff(1)
  world.start(1)
  return outcome(world, serves(world, 1, 60_000), "the service did not return")
}

export const switchoverSchedules = {
  "target-dies": { layout: "1x2", config: withPooler(), play: targetDies },
  "second-target": { layout: "1x3", config: withPooler(), play: secondTarget },
  "site-fails-to-start": { layout: "2x2", config: withPooler(), play: siteFailsToStart },
  "start-writes": { layout: "1x2", config: withPooler(), play: startWrites },
  "cannot-follow": { layout: "1x2", config: withPooler(), play: cannotFollow },
  "returns-later": { layout: "1x2", config: withPooler(), play: returnsLater },
} satisfies Record<string, Schedule>
