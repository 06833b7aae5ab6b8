/**
 * Makes *high-water marks*, and decides which of them apply to the data (SPEC RS36).
 *
 * The *in-sync set* lists the nodes that have every acknowledged write. If one of them is restored from a
 * snapshot, the set still lists it, and promoting it would lose writes unnoticed. So about once a second the
 * primary announces a mark: a position (its epoch and an offset) that it and every node that it waits for
 * have on disk. Members, other sites and the witness remember the highest one, and `data-checks.ts` refuses
 * to promote data that ends before it.
 *
 * A mark must never be too high, or good data would be refused. So it never exceeds what the slowest of those
 * nodes has confirmed. A mark may be too low, because no commit waits for it and it can be late or lost. That
 * refuses no good data, but a restore that loses only writes after the last known mark goes unnoticed. Marks
 * thus only add a check to the in-sync set, and never make a node eligible.
 *
 * Sometimes the data goes back on purpose: an operator accepts a loss, or the service starts without a usable
 * set. The set then gets a higher `history`. Each mark carries that number, and marks of earlier histories no
 * longer apply.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { elapsed, type SiteId } from "../../../../protocol/units.ts"
import { sharesMarks } from "../../../../protocol/version.ts"
import { isHigher, shareMark } from "../../quorum/high-water.ts"
import { compareActivations } from "../../replicated/activation-epoch.ts"
import { ringVersion } from "../../ring/token.ts"
import type { HighWaterMark, InSyncSet, InstanceReport, KnownMark } from "../../step/replica.ts"
import { newestSet } from "../../ticket/in-sync-sites.ts"
import { otherSitesOf } from "../../ticket/set-voters.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { hasLapsed, isEmpty } from "./set-scope.ts"
import type { Instance } from "./state.ts"

/**
 * The highest mark that the data of every in-sync node must have reached. Marks of earlier histories are left
 * out. A mark whose `history` is above the set's is returned: it shows that the set itself is outdated, for
 * example restored with the data, and the caller then accepts no position.
 */
export function highestMark(node: ServiceState, service: ServiceConfig): KnownMark | undefined {
  const mark = node.highWater.get(service.name)?.highest
  const set = newestSet(node, service)
  // There is no mark, or no set that ties it to the data that the service has now. A set has *lapsed* if the
  // service was removed or given other data directories. All nodes are then compared before one is promoted.
  if (mark === undefined || set === undefined || hasLapsed(node, service, set)) return undefined
  if (set.history !== undefined) return mark.history >= set.history ? mark : undefined
  // An older agent ordered the set, so it has no history, and the mark's epoch is compared with that of the
  // set's `floor`, a position that all its nodes have reached (SPEC RS36.5):
  // - The floor is empty before the first write and after an accepted loss. No mark applies then.
  // - A mark with the floor's epoch applies. An earlier one may be from before an accepted loss, and does
  //   not.
  // - A later mark applies only if it came from the witness. A node that had a valid later mark would have
  //   brought the later set as well.
  const order = compareActivations(mark.epoch, set.floor.epoch)
  return !isEmpty(set.floor) && (order === 0 || (order > 0 && mark.source === "witness")) ? mark : undefined
}

/**
 * The highest mark that names this node among those that had the data. It is stored on disk, and later marks
 * that do not name this node leave it unchanged. It is returned whatever its `history`, because it never bars
 * a promotion: `inspection.ts` uses it to decide what to keep of this replica's data.
 *
 * An operator may force quorum on one part of a site, and the force may later be undone in favour of the
 * other part. A mark from that time (`undoneHistories`) is left out, because no primary of the other part can
 * have it (SPEC FQ8.3). It counts again if the newest set continues that history.
 */
export function ownMark(node: ServiceState, service: ServiceConfig): HighWaterMark | undefined {
  const own = node.highWater.get(service.name)?.own
  const isUndone =
    node.durable.state.undoneHistories?.some(
      (each) => each.service === service.name && each.history === own?.history,
    ) && own?.history !== newestSet(node, service)?.history
  return isUndone ? undefined : own
}

/**
 * The other sites, and the witness, whose marks this node has not heard since it started. A coordinator that
 * starts the service cold waits a few seconds for them (SPEC RS37.2). Only it asks the witness.
 */
export function unheardMarks(node: ServiceState, service: ServiceConfig): readonly (SiteId | "witness")[] {
  const sites = otherSitesOf(node, service.ticket).filter(
    (site) => node.sites.get(site)?.replicas.has(service.name) !== true,
  )
  const isUnheard = node.config.witness !== undefined && node.witness.marks === undefined
  return isUnheard ? [...sites, "witness"] : sites
}

/** Minimum time in ms between two marks of a service. */
const markInterval = 1_000

/**
 * Called with each progress report of the primary. Announces a mark if one is due, and returns the offset
 * that is to become the next one (`pending`) and the time of the last. `waits` is the set that the primary
 * was told to wait for. `markable` is the highest offset that the driver allows as a mark, such as the end of
 * a WAL record. `identity` tells one database from another.
 */
export function makeMark(
  step: ServiceStep,
  service: HighWaterMark["service"],
  { waits, marking }: Instance,
  { offset, replicas, markable, identity }: InstanceReport & { readonly kind: "progress" },
): Instance["marking"] {
  const { node, now } = step
  const { phase, epoch, right } = node.activations.get(service) ?? {}
  // The instance runs as the primary of that set, and its time-limited right to do so has not expired.
  const isOpen = phase === "running" && epoch === waits?.epoch && right !== undefined && right.deadline > now
  // The driver makes no marks, or an older agent ordered the set.
  if (markable === undefined || waits?.history === undefined) return undefined
  // Only a primary that may acknowledge writes right now makes marks, and it needs a ring to send them on.
  if (!isOpen || node.membership.kind !== "operational") return marking
  const { nodes, history } = waits
  // What all awaited nodes have on disk. One that is not connected counts as 0, and so prevents a mark.
  const reached = Math.min(
    offset,
    ...nodes.map((id) =>
      id === node.self.id ? offset : (replicas.find((each) => each.node === id)?.offset ?? 0),
    ),
  )
  // Under load the replicas never have the newest `markable` offset, so an earlier one is kept as `pending`
  // until they have it. The higher of the two that all awaited nodes have reached can become the mark.
  const { pending = 0, madeAt } = marking ?? {}
  const stored = Math.max(0, ...[pending, markable].filter((each) => each <= reached))
  const mark = { service, history, epoch: waits.epoch, offset: stored, identity, nodes, time: node.wall }
  const isNew = stored > 0 && isHigher(mark, node.highWater.get(service)?.highest)
  // The replicas have confirmed nothing above the last mark. `pending` stays until they reach it.
  if (!isNew) return { pending: pending > reached ? pending : markable, madeAt }
  // The last mark is too recent.
  if (madeAt !== undefined && elapsed(madeAt, now) < markInterval) return { pending: stored, madeAt }
  shareMark(step, mark, node.self.id)
  return { pending: markable, madeAt: now }
}

/**
 * A history above every one that this node knows. It is at least the Unix time, which puts it above unknown
 * ones too, unless a clock was set back (`historyOfOpen` repairs that). Undefined while a member is too old
 * for marks.
 */
export function newHistory(node: ServiceState, service: ServiceConfig): InSyncSet["history"] {
  if (ringVersion(node) < sharesMarks) return undefined
  const known = [newestSet(node, service)?.history, node.highWater.get(service.name)?.highest.history]
  return Math.max(historyByClock(node), ...known.map((history = 0) => history + 1))
}

/**
 * Unix time in seconds, rounded down to 10 s. The coordinator may have to store a new set at the witness
 * before it orders it, and must compute the same set again when the witness has answered.
 */
export function historyByClock({ wall }: ServiceState): number {
  return Math.floor(wall / 10_000) * 10
}

/**
 * The history for a primary that takes writes. It needs a new one if its set has none, or if its marks could
 * never be the highest, because epochs or a clock went back (SPEC RS36.4).
 */
export function historyOfOpen(
  node: ServiceState,
  service: ServiceConfig,
  { history }: InSyncSet,
  epoch: string,
): InSyncSet["history"] {
  const mark = node.highWater.get(service.name)?.highest
  if (history === undefined) return newHistory(node, service)
  const isOutranked =
    mark !== undefined && (mark.history - history || compareActivations(mark.epoch, epoch)) > 0
  return isOutranked ? newHistory(node, service) : history
}
