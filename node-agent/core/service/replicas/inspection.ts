/**
 * Compares the local replica with the high-water marks while another node is the primary (SPEC RS37.4, RS38).
 * A replica that lacks writes must catch up. One that has writes which the primary lacks is left untouched.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { elapsed, type Instant, millis } from "../../../../protocol/units.ts"
import { compareActivations } from "../../replicated/activation-epoch.ts"
import { comparePositions, reaches } from "../../replicated/in-sync.ts"
import { report } from "../../step/notices.ts"
import {
  belowMark,
  type HighWaterMark,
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

/** Called in each step. `epoch` is that of the primary. Returns `before` if nothing has changed. */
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
  // Without marks there is nothing to compare with, and the question disconnects DRBD.
  if (current.answeredAt === undefined || !node.highWater.has(service.name)) return current
  const mayChange = current.isBehind || inspectionResult(node, service, current).kind === "held"
  const isDue = mayChange && elapsed(current.answeredAt, now) >= positionInterval
  if (current.position !== undefined && !isDue) return current
  const order = { kind: "tell-position", set: questionFor(epoch) } as const
  step.effects.push({ kind: "replicate", service: service.name, order })
  return { ...current, answeredAt: undefined }
}

/** Differs from the number of every set. */
export const questionFor = (epoch: string): string => `follow:${epoch}`

/** The instance also reports unasked, after each start. Its data may have been exchanged by then. */
export function withPosition(
  node: ServiceState,
  service: ServiceConfig,
  before: Inspection,
  position: Position,
  now: Instant,
): Inspection {
  const isAsked = before.answeredAt === undefined
  const mark = isAsked ? before.mark : markUpTo(node, service, before.epoch)
  const isBehind = mark !== undefined && !reaches(position, mark)
  // A rewind in progress must not change the order that it carries out.
  const isSettled = isAsked && isBehind && inspectionResult(node, service, before).kind === "replaceable"
  return { ...before, mark, position: isSettled ? before.position : position, isBehind, answeredAt: now }
}

function markUpTo(node: ServiceState, service: ServiceConfig, epoch: string): HighWaterMark | undefined {
  const mark = highestMark(node, service)
  return mark && compareActivations(mark.epoch, epoch) <= 0 ? mark : undefined
}

export type InspectionResult =
  | { readonly kind: "pending" }
  /** The primary lacks acknowledged writes up to this mark, and this replica has some of them. */
  | { readonly kind: "held"; readonly mark: HighWaterMark }
  | { readonly kind: "replaceable"; readonly keep: Keep }

/** What may become of the replica's data if it cannot follow the primary. */
export function inspectionResult(
  node: ServiceState,
  service: ServiceConfig,
  inspection: Inspection,
): InspectionResult {
  const { epoch, position } = inspection
  const set = newestSet(node, service)
  const known = [ownMark(node, service), inspection.mark].filter((each) => each !== undefined)
  if (known.length === 0) return { kind: "replaceable", keep: "all" }
  // The set gets the primary's fork together with its epoch.
  if (position === undefined || set?.floor.epoch !== epoch) return { kind: "pending" }
  if (position.epoch === epoch) return { kind: "replaceable", keep: "diverged-writes" }
  const marks = known.filter((each) => compareActivations(each.epoch, position.epoch) <= 0)
  // An accepted loss has emptied the list of forks.
  const fork = forkOf(set, position.epoch)
  const isCutOff = (each: Position) => fork !== undefined && comparePositions(each, fork) > 0
  // The primary has its own marks, even if this data is of a higher epoch.
  const mark = marks.find((each) => each.epoch !== epoch && isCutOff(each) && isCutOff(position))
  if (mark !== undefined) return { kind: "held", mark }
  const isComplete = fork?.epoch === position.epoch && marks.some((each) => each.epoch === fork.epoch)
  return { kind: "replaceable", keep: isComplete ? "diverged-writes" : "all" }
}

/** Returns the note about a replica that is held or behind, and raises or ends the alert. */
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
  if (wasHeld && verdict?.kind !== "replaceable" && (verdict !== undefined || !isInSync)) return before
  // The alert may be from before a restart of the agent, during which an operator removed the data.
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
