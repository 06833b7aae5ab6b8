/** Service failures (SPEC S10): the backoff before a node is tried again, and the expiry of old failures. */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { defaults } from "../../../../protocol/configuration/profiles.ts"
import {
  after,
  type Instant,
  instant,
  millis,
  type NodeId,
  type ServiceName,
} from "../../../../protocol/units.ts"
import { beginAct } from "../../quorum/view.ts"
import { failuresOn } from "../../replicated/apply.ts"
import type { Message } from "../../replicated/messages.ts"
import { order } from "../../ring/token.ts"
import type { InSyncSet } from "../../step/replica.ts"
import { withEntry } from "../../step/step.ts"
import { newestSet, siteOf } from "../../ticket/in-sync-sites.ts"
import { shortfallOf } from "../replicas/sets.ts"
import { hasLasted, type TimedCondition } from "../since.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { laterThan } from "./sequence.ts"

type Forget = Message & { readonly kind: "forget" }

/**
 * Time in ms until a node is tried again after its first failure. It doubles with each further one.
 *
 * 5 s: an external dependency may be starting at the same time as the service.
 */
const pauseMin = 5_000

/** 5 min: a service that no node can start is still retried often enough to recover automatically. */
const pauseMax = 300_000

/**
 * Called when a failure has been delivered and counted. After a monitor found a resource failed, the service
 * may be restarted at once: the first time, and as often as `restart_limit` allows.
 */
export function pauseAfterFailure(
  { node, now }: ServiceStep,
  on: NodeId,
  { service: name, resource }: Message & { readonly kind: "phase" },
): void {
  const record = node.ordered.services.find(({ service }) => service === name)
  const count = record === undefined ? 0 : failuresOn(record, on)
  if (count === 0 || mayRestartAtOnce(node, name, resource, count)) return
  const pause = millis(Math.min(pauseMin * 2 ** (count - 1), pauseMax))
  const others = node.pauses.get(name) ?? new Map<NodeId, Instant>()
  const earliest = mayReturnToOtherSite(node, name) ? after(now, millis(pauseMin)) : undefined
  const prolonged = [...others].map(([id, end]) => [id, instant(Math.max(end, earliest ?? end))] as const)
  node.pauses = withEntry(node.pauses, name, withEntry(new Map(prolonged), on, after(now, pause)))
}

/**
 * Whether a switchover from another site can still be undone (SPEC RS41.4). The ticket returns only while all
 * nodes here are in backoff. With starts that fail slowly, they would otherwise take turns for a long time.
 */
function mayReturnToOtherSite(node: ServiceState, name: ServiceName): boolean {
  const service = node.config.services.find((each) => each.name === name)
  const { predecessor, nodes = [] } = (service?.replicas === true && newestSet(node, service)) || {}
  if (predecessor === undefined || !nodes.includes(predecessor)) return false
  return siteOf(node, predecessor) !== node.self.site
}

/** Whether a service is restarted without a pause after `count` failures, the last one found by a monitor. */
export function mayRestartAtOnce(
  { config }: ServiceState,
  name: ServiceName,
  resource: string | undefined,
  count: number,
): boolean {
  const resources = config.services.find((service) => service.name === name)?.resources ?? []
  const limit = resources.find((each) => each.name === resource)?.restartLimit ?? 0
  return resource !== undefined && count <= Math.max(1, limit)
}

/**
 * Ends the backoff of services that start after a database whose writes are no longer blocked, because their
 * starts may have failed for that reason (SPEC S10.3). `before` has the in-sync sets before this delivery.
 */
export function endPausesAfterBlockedWrites(
  node: ServiceState,
  before: readonly InSyncSet[] | undefined,
): void {
  if (node.pauses.size === 0 || before === node.ordered.inSync) return
  for (const database of node.config.services) {
    if (!blocksWrites(database, before) || blocksWrites(database, node.ordered.inSync)) continue
    const later = laterThan(node.config, database.name)
    node.pauses = new Map([...node.pauses].filter(([name]) => !later.has(name)))
  }
}

/** A database that blocks writes, and after which this service starts. */
export function blockedDatabaseOf(
  { config, ordered }: ServiceState,
  name: ServiceName,
): ServiceName | undefined {
  return config.services.find(
    (database) => blocksWrites(database, ordered.inSync) && laterThan(config, database.name).has(name),
  )?.name
}

function blocksWrites(database: ServiceConfig, sets: readonly InSyncSet[] | undefined): boolean {
  const set = sets?.find(({ service }) => service === database.name)
  return set !== undefined && database.alone === "wait" && shortfallOf(database, set) > 0
}

/** The end of the node's backoff. It is in the past if the node may be tried. */
export function pauseOf({ pauses }: ServiceState, service: ServiceName, on: NodeId): Instant {
  return pauses.get(service)?.get(on) ?? instant(Number.NEGATIVE_INFINITY)
}

export function endsOfPauses({ pauses }: ServiceState): readonly Instant[] {
  return [...pauses.values()].flatMap((each) => [...each.values()])
}

/** Failures with the time after which they are forgotten. */
export function agingFailures(node: ServiceState): readonly (TimedCondition & { readonly forget: Forget })[] {
  if (node.ordered.services.every(({ failures }) => failures.length === 0)) return []
  return node.config.services.flatMap(({ name: service, failureTimeout: wait = defaults.failureTimeout }) => {
    const record = node.ordered.services.find((each) => each.service === service)
    if (record === undefined) return []
    return record.failures.map(({ node: on, count }) => {
      const forget: Forget = { kind: "forget", service, node: on, count }
      return { what: forgetting(forget), wait, forget }
    })
  })
}

/** Called by the coordinator of a quorate membership. */
export function forgetFailures(step: ServiceStep): void {
  const { node, now } = step
  const failures = agingFailures(node)
  if (failures.length === 0) return
  for (const aging of failures)
    if (hasLasted(node, aging, now) && beginAct(node, aging.what)) order(step, aging.forget)
}

/** Names the act by the failures that are forgotten. */
export function forgetting({ service, node, count }: Forget): string {
  return `forget:${service}:${node}:${count}`
}
