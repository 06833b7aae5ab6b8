/**
 * Decides whether the local replica's data may be overwritten while another node is the primary, and whether
 * it has lost writes (SPEC RS37.4, RS38).
 *
 * A replica that cannot follow the primary is rewound or copied anew. `instance.ts` permits that only outside
 * the *in-sync set*, the nodes that have every acknowledged write, and only on the verdict `replaceable`.
 * Normally it discards only writes that were never acknowledged. But if the primary was promoted from
 * rolled-back data, or after an accepted loss, this replica may have the last copy of acknowledged ones. So
 * its *position* (the epoch of the primary that wrote last, then an offset) is compared with two things:
 *
 * - The *high-water marks*: positions that a primary and its in-sync nodes are known to have had on disk.
 * - The *fork* of its epoch: the position at which the next primary was promoted. The current primary has
 *   nothing of that epoch beyond it. The set lists the last three forks, and an accepted loss empties the
 *   list.
 *
 * Once the position is known, there are three outcomes:
 *
 * 1. Both the data and a mark lie beyond the fork, so the primary lacks acknowledged writes. The data is
 *    *held*: it is left untouched, and an alert is raised. The hold lasts until an operator decides, or until
 *    later promotions have pushed the fork off the list. The third outcome then applies.
 * 2. The data came from the current primary, or a fork and a mark of its epoch are known and show no such
 *    loss. It may be replaced. Marks trail the writes by about a second, so the driver first saves the writes
 *    that only this replica has.
 * 3. Anything else proves nothing. The data may be replaced, but the whole old copy is kept. If only the fork
 *    is unknown, as after failed starts, a driver that can find the fork in the data makes the comparison.
 *
 * So every replacement saves what the primary lacks, and doubt costs disk space, not data. A hold is kept in
 * memory only. After a restart of the agent, the same comparison is made again with the stored marks, and
 * nothing is replaced while it is `pending`.
 *
 * Separately, each replica must reach the mark of the moment when it started or got a new primary. Until it
 * has, it reports that it is behind, and is kept out of the in-sync set.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { elapsed, type Instant, millis } from "../../../../protocol/units.ts"
import { compareActivations } from "../../replicated/activation-epoch.ts"
import { comparePositions, reaches } from "../../replicated/in-sync.ts"
import { report } from "../../step/notices.ts"
import {
  belowMark,
  type HighWaterMark,
  type InSyncSet,
  type InstanceNote,
  type Keep,
  type Position,
  writesMissing,
} from "../../step/replica.ts"
import { newestSet } from "../../ticket/in-sync-sites.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { forkOf, positionText } from "./data-checks.ts"
import { highestMark, ownMark } from "./marks.ts"
import type { Inspection } from "./state.ts"

/** Time in ms between requests for a position that may still change. */
const positionInterval = millis(1_000)

/**
 * Asks the instance for its position when that is due. Called in each step. `epoch` is that of the primary.
 * Returns `before` if nothing has changed.
 */
export function inspect(
  step: ServiceStep,
  service: ServiceConfig,
  epoch: string,
  before: Inspection | undefined,
): Inspection {
  const { node, now } = step
  const isNew = before?.epoch !== epoch
  const current = isNew
    ? { epoch, mark: markUpTo(node, service, epoch), position: undefined, isBehind: false, answeredAt: now }
    : before
  // A request is still open, or there is no mark to compare with. Needless requests are avoided, because a
  // DRBD replica disconnects in order to answer.
  if (current.answeredAt === undefined || !node.highWater.has(service.name)) return current
  // The question is repeated only while the replica is catching up, or an operator may remove its held data.
  const mayChange = current.isBehind || inspectionResult(node, service, current).kind === "held"
  const isDue = mayChange && elapsed(current.answeredAt, now) >= positionInterval
  // The last answer is still good.
  if (current.position !== undefined && !isDue) return current
  const order = { kind: "tell-position", set: questionFor(epoch) } as const
  step.effects.push({ kind: "replicate", service: service.name, order })
  return { ...current, answeredAt: undefined }
}

/** The label of a position request, which the answer echoes. It differs from the number of every set. */
export const questionFor = (epoch: string): string => `follow:${epoch}`

/**
 * Takes in a position. The instance also reports one unasked, after each start. Its data may have been
 * exchanged by then, so it must reach the mark of that moment.
 */
export function withPosition(
  node: ServiceState,
  service: ServiceConfig,
  before: Inspection,
  position: Position,
  now: Instant,
): Inspection {
  const isAsked = before.answeredAt === undefined
  const mark = isAsked ? before.mark : markUpTo(node, service, before.epoch)
  // `reaches` is also false for data that is known to be another database.
  const isBehind = mark !== undefined && !reaches(position, mark)
  // A replica that was found replaceable is being rewound or is catching up, so its position moves. The
  // verdict keeps the earlier position, or it could change the order that the driver is carrying out.
  const isSettled = isAsked && isBehind && inspectionResult(node, service, before).kind === "replaceable"
  return { ...before, mark, position: isSettled ? before.position : position, isBehind, answeredAt: now }
}

/** The highest mark, unless a later primary made it. Following this primary could never reach such a mark. */
function markUpTo(node: ServiceState, service: ServiceConfig, epoch: string): HighWaterMark | undefined {
  const mark = highestMark(node, service)
  return mark && compareActivations(mark.epoch, epoch) <= 0 ? mark : undefined
}

export type InspectionResult =
  | { readonly kind: "pending" }
  /** The primary lacks acknowledged writes up to this mark, and this replica has some of them. */
  | { readonly kind: "held"; readonly mark: HighWaterMark }
  | { readonly kind: "replaceable"; readonly keep: Keep; readonly markOffset?: number }

/**
 * What may become of the replica's data if it cannot follow the primary. `keep` says what the driver saves
 * first: `all` of the old copy, or only the `diverged-writes` that the primary does not have.
 */
export function inspectionResult(
  node: ServiceState,
  service: ServiceConfig,
  inspection: Inspection,
): InspectionResult {
  const { epoch, position } = inspection
  const set = newestSet(node, service)
  // The last mark that names this replica, and the highest of all when the inspection began.
  const known = [ownMark(node, service), inspection.mark].filter((bound) => bound !== undefined)
  // No mark is known, so nothing can be proved either way. Keeping the whole copy loses nothing.
  if (known.length === 0) return { kind: "replaceable", keep: "all" }
  // The position is still unknown, or the set does not say yet where this primary was promoted. It records
  // that together with the primary's first `floor`, a position that all nodes of the set have reached.
  if (position === undefined || set?.floor.epoch !== epoch) return { kind: "pending" }
  // The data came from this very primary, so no promotion since can have cut off any of it.
  if (position.epoch === epoch) return { kind: "replaceable", keep: "diverged-writes" }
  // A mark of a later epoch than the data's is about writes that this replica never received.
  const marks = known.filter((bound) => compareActivations(bound.epoch, position.epoch) <= 0)
  // The fork is undefined if the set no longer lists it. Nothing is held then, but the whole copy is kept.
  // For an epoch without a fork of its own, this is the last fork before it. That includes data of a higher
  // epoch than the primary's: all of it is beyond the fork, so it is held or kept whole.
  const fork = forkOf(set, position.epoch)
  const isCutOff = (bound: Position) => fork !== undefined && comparePositions(bound, fork) > 0
  // The current primary's own marks lie beyond every fork, but it does not lack them. They are among `marks`
  // only if this data is of a higher epoch, and are skipped.
  const mark = marks.find((bound) => bound.epoch !== epoch && isCutOff(bound) && isCutOff(position))
  if (mark !== undefined) return { kind: "held", mark }
  const lastMark = fork === undefined ? lastMarkOffset(marks, position.epoch, set) : undefined
  if (lastMark !== undefined) return { kind: "replaceable", keep: "all", markOffset: lastMark }
  // No mark shows a missing write. That is evidence only if both a fork and a mark of the data's own epoch
  // are known.
  const isComplete = fork?.epoch === position.epoch && marks.some((bound) => bound.epoch === fork.epoch)
  return { kind: "replaceable", keep: isComplete ? "diverged-writes" : "all" }
}

/**
 * The offset of the highest mark of this epoch (SPEC RS38.1). Undefined if a loss may have been accepted
 * since, because the primary may then lack acknowledged writes after that mark.
 */
function lastMarkOffset(marks: readonly HighWaterMark[], epoch: string, set: InSyncSet): number | undefined {
  const ofEpoch = marks.filter((mark) => mark.epoch === epoch)
  const isValid = ofEpoch.length > 0 && marks.every(({ history }) => history === set.history)
  return isValid ? Math.max(...ofEpoch.map(({ offset }) => offset)) : undefined
}

/** Returns the status note about a replica that is held or behind, and raises or ends the alert. */
export function noteAfter(
  step: ServiceStep,
  service: ServiceConfig,
  inspection: Inspection | undefined,
  before: InstanceNote | undefined,
): InstanceNote | undefined {
  const { node } = step
  const { id, name } = node.self
  const verdict = inspection && inspectionResult(node, service, inspection)
  const isInSync = newestSet(node, service)?.nodes.includes(id) === true
  const wasHeld = before?.topic === writesMissing
  // A hold lasts until the data is found replaceable, or the node is in sync and no longer inspected.
  if (wasHeld && verdict?.kind !== "replaceable" && (verdict !== undefined || !isInSync)) return before
  // The alert ends with the hold. There is a second case, because the alert outlives a restart of the agent
  // and the hold does not. If an operator has removed the data meanwhile, no hold is found again. The alert
  // then ends when the replica has caught up, and its own last mark shows that it once had writes that the
  // primary lacks.
  const hasCaughtUp = before !== undefined && inspection?.isBehind === false
  if (wasHeld || (hasCaughtUp && isOwnMarkLost(node, service)))
    report(step, "writes-settled", name, service.name)
  if (verdict?.kind === "held") {
    const text = `it has acknowledged writes that the primary lacks, up to at least ${positionText(node, service, verdict.mark)}`
    report(step, "writes-missing", name, `service ${service.name}: ${text}`)
    const fix = `To go back to them, stop the service and run quorumbeat service accept-loss ${service.name} ${name}. To set them aside: quorumbeat service reinit ${service.name} ${name}`
    return { topic: writesMissing, effect: "no-failover", text, fix }
  }
  if (inspection?.isBehind !== true) return undefined
  return isInSync ? rolledBack : catchingUp
}

/** Whether the last mark that this replica had reached lies beyond the fork, so that the primary lacks it. */
function isOwnMarkLost(node: ServiceState, service: ServiceConfig): boolean {
  const own = ownMark(node, service)
  const set = newestSet(node, service)
  if (own === undefined || set === undefined || own.epoch === set.floor.epoch) return false
  return comparePositions(own, forkOf(set, own.epoch) ?? own) > 0
}

const catchingUp: InstanceNote = { topic: belowMark, effect: "info", text: "has not caught up yet" }

const rolledBack: InstanceNote = {
  topic: belowMark,
  effect: "no-failover",
  text: "its data lacks writes that it had before",
  fix: "Wait: it leaves the in-sync set, and catches up from the primary.",
}
