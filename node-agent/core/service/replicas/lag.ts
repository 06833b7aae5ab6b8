/**
 * Decides which replicas keep up with the primary on this node, from its progress reports (SPEC RS10). Pure.
 *
 * Commits wait for every node of the in-sync set, so one stalled replica blocks all writes. A replica stops
 * counting as *confirming* when it exceeds one of two limits:
 *
 * - `standstill` (`patience_ms`): it has made no progress for that long, although writes are outstanding.
 * - `lag` (`max_lag_ms`): it has not confirmed what the primary had that long ago. For a connected replica in
 *   the set this is normally the longer limit, so that it stays in sync while it is busy with a bulk load.
 *
 * Neither limit applies while the fault may be that the primary is cut off (`../cut-off/`).
 *
 * Lag is a time, not a number of bytes: the age of the oldest sample of the primary's offset that the replica
 * has not confirmed.
 *
 * This is only policy. The coordinator changes the set on this advice (`join-and-leave.ts`), and the primary
 * keeps waiting for a node until the members have agreed on a set without it. A wrong verdict delays commits
 * or costs redundancy, but loses no acknowledged write.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { defaults, wanPatience } from "../../../../protocol/configuration/profiles.ts"
import { elapsed, type Instant, type NodeId } from "../../../../protocol/units.ts"
import { isHeard, isPresentElsewhere, siteOf } from "../../ticket/in-sync-sites.ts"
import { isReplicaExcused } from "../cut-off/awaited-replica.ts"
import type { ServiceState } from "../state.ts"
import { patienceForPredecessor } from "./predecessor.ts"
import { promotabilityOf } from "./sets.ts"
import type { Lag, Waits } from "./state.ts"

/** Time in ms that writes wait for a replica whose node has left the membership. */
const absentReplicaTimeout = 100

/** A replica is flapping if it fails twice within this many ms. */
const flappingWithin = 60_000

/** The lag is measured to this fraction of its limit, which bounds the number of samples. */
const samplesMax = 16

interface Observation {
  readonly id: NodeId
  /** The primary's offset. */
  readonly offset: number
  /** The replica's offset. Undefined if it is not connected. */
  readonly reached: number | undefined
  readonly now: Instant
}

/** The replica's lag after one more progress report. `waits` lists the nodes that commits wait for. */
export function lagAfter(
  node: ServiceState,
  service: ServiceConfig,
  waits: Waits,
  { id, offset, reached = -1, now }: Observation,
): Lag {
  const before = node.replicas.get(service.name)?.lags.get(id)
  // A `detached` node is listed in the set but does not replicate, and commits do not wait for it (SPEC
  // RS40).
  const isAwaited = waits.nodes.includes(id) && !waits.detached.includes(id)
  const highest = Math.max(reached, before?.highest ?? -1)
  const movedAt = highest === before?.highest ? before.movedAt : now
  const limits = limitsOf(node, service, id, isAwaited && highest >= 0)
  const age = (sample?: { readonly at: Instant }): number => elapsed(sample?.at ?? now, now)

  const unconfirmed = before?.samples.filter((sample) => sample.offset > reached) ?? []
  // Of the samples that are older than the limit, the newest one is enough.
  const samples = unconfirmed.filter((_, index) => age(unconfirmed[index + 1]) <= limits.lag)
  if (samples.length === 0 || age(samples.at(-1)) >= limits.lag / samplesMax)
    samples.push({ offset, at: now })
  const lag = age(samples[0])
  // A standstill counts only for as long as something is unconfirmed, so an idle replica does not fail.
  const isInTime = lag <= limits.lag && Math.min(lag, elapsed(movedAt, now)) <= limits.standstill
  const since = before?.excusedSince ?? now
  const isExcused =
    !isInTime &&
    isAwaited &&
    before?.isConfirming === true &&
    isReplicaExcused(node, service, id, { since, now })

  const firstOffset = before?.firstOffset ?? offset
  const isOpen = node.activations.get(service.name)?.phase === "running"
  // The replica's own node says that its data needs a rewind or copy, which the primary cannot see. That
  // counts only once the service is running here (`isOpen`).
  const isUnusable = isOpen && promotabilityOf(node, service, id, waits.epoch) === "unusable"
  // A replica that commits do not wait for must also reach the offset that the primary had when the measuring
  // began (`firstOffset`). Until then it may be further behind than the samples show.
  const isConfirming = (isInTime || isExcused) && !isUnusable && (isAwaited || highest >= firstOffset)
  const hasFailed = isAwaited && before?.isConfirming === true && !isConfirming
  const failures = [...(before?.failures ?? []), ...(hasFailed ? [now] : [])]
    .filter((at) => elapsed(at, now) < flappingWithin)
    .slice(-2)
  return {
    samples,
    firstOffset,
    highest,
    movedAt,
    isConfirming,
    failures,
    ...(isExcused && { excusedSince: since }),
  }
}

export function isFlapping({ failures }: Lag): boolean {
  return failures.length > 1
}

/** `isSynchronous`: writes wait for the replica, and it has connected to this primary. */
function limitsOf(
  node: ServiceState,
  service: ServiceConfig,
  id: NodeId,
  isSynchronous: boolean,
): { readonly standstill: number; readonly lag: number } {
  const site = siteOf(node, id) ?? node.self.site
  const isLocal = site === node.self.site
  // The ring has already excluded the node, so there is little to wait for.
  if (isLocal && node.view?.members.includes(id) !== true)
    return { standstill: absentReplicaTimeout, lag: absentReplicaTimeout }
  const patience = patienceForPredecessor(node, service, id) ?? service.patience ?? defaults.patience
  // The node is at another site, which is heard and does not report it as a member.
  const isGone = !isLocal && isHeard(node, site) && !isPresentElsewhere(node, id)
  // The generous limits are only for a connected replica that is in sync. One that is to join must be close.
  if (!isSynchronous || isGone) return { standstill: patience, lag: patience }
  // TCP's backoff stretches a short outage between sites, so the default is longer there.
  const standstill = isLocal ? patience : wanPatience(node.config.timings, service.patience)
  return { standstill, lag: Math.max(standstill, service.maxLag ?? defaults.maxLag) }
}
