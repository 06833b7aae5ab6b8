/**
 * The known state of a condition, independent of any single event. Events can arrive late, twice, from a
 * different node than the one that reported the start, or not at all. The latest cluster status reports
 * therefore decide whether an incident may open or close, regardless of their sender (SPEC A6). Pure.
 */

import { endsOf } from "../../../protocol/events/catalogue.ts"
import type { WallTime } from "../../../protocol/units.ts"
import type { PlacedEvent } from "./incident.ts"
import type { Labels } from "./rules/matchers.ts"

/**
 * `lasts`, `ended`: according to the latest reports. `restarted`: the reporting node has restarted since, and
 * will report the condition again if it persists. `removed`: its subject is no longer in the configuration.
 * `unknown`: only events are available.
 */
export type ConditionState = "lasts" | "ended" | "restarted" | "removed" | "unknown"

/** The part of an incident that the evidence is about. */
export interface Condition {
  readonly kind: string
  /** Prefixed with its type, for example `node a2`. */
  readonly subject: string
  readonly labels: Labels
  /** When it started or recurred, oldest first. */
  readonly beginnings: readonly WallTime[]
  readonly reported?: Origin | undefined
  readonly listedBy?: string | undefined
  readonly phase?: string
  readonly endedAt?: WallTime | undefined
}

/** A problem that some status shows (`problems.ts`). */
export interface ListedProblem {
  /** The event that would open its incident. */
  readonly event: PlacedEvent
  /** Otherwise it only keeps an incident open. */
  readonly isLasting: boolean
  readonly remedy: string | undefined
  /** The list that names it, and when that last arrived or was confirmed. */
  readonly source: string
  readonly at: WallTime
  /** All sites that list it. */
  readonly sites: readonly string[]
}

export interface Evidence {
  readonly standing: (condition: Condition) => ConditionState
  /** Whether the node that sent this event has since reported that the condition ended. */
  readonly isOutdated: (event: PlacedEvent) => boolean
  /** Set at the witness, which gets each event once. A node that pages also replays events that were sent. */
  readonly isEachEventNew?: true
  /** For `node-down`: its sender's name, if the lost node is a member and has not restarted. */
  readonly accuserOf?: (event: PlacedEvent) => string | undefined
  /** The configured services that are not known to run at any site. */
  readonly idleServices?: readonly string[]
  readonly problems?: {
    /** By symptom. */
    readonly open: ReadonlyMap<string, ListedProblem>
    /** The symptoms that have recently interrupted a service. */
    readonly outages: readonly string[]
    /** Where the services run now. */
    readonly impact: string | undefined
  }
}

export const noEvidence: Evidence = { standing: () => "unknown", isOutdated: () => false }

/** Whether the resolution of this kind of incident reads as "the service runs again". */
export function meansNotRunning(kind: string): boolean {
  return kind === "service-down" || kind === "service-failed"
}

/** Whether the incident says that a service does not run, and that service is still not known to run. */
export function isAboutIdleService(
  { kind, subject }: Pick<Condition, "kind" | "subject">,
  { idleServices = [] }: Pick<Evidence, "idleServices">,
): boolean {
  return meansNotRunning(kind) && idleServices.some((name) => subject === `service ${name}`)
}

/** Whether the same node reported a later end among `others` (`Evidence.isOutdated`). */
export function isOutdatedBy(event: PlacedEvent, others: Iterable<PlacedEvent>): boolean {
  const ends = endsOf(event.kind)
  const origin = originOf(event.id)
  for (const { id, kind, subject } of others) {
    if (subject === event.subject && ends.includes(kind) && isBefore(origin, originOf(id))) return true
  }
  return false
}

/** The node that noticed an event, its incarnation, and the event's number in that incarnation. */
export interface Origin {
  readonly node: number
  readonly incarnation: number
  readonly event: number
}

/** Reads the origin from the id of an event; `undefined` for events of the witness. */
export function originOf(id: string): Origin | undefined {
  const [, node, incarnation, event] = /^(?:\d+:)?(\d+)-(\d+)-(\d+)$/.exec(id) ?? []
  if (node === undefined) return undefined
  return { node: Number(node), incarnation: Number(incarnation), event: Number(event) }
}

/** Whether `a` happened before `b`. Only events of one node can be compared, because clocks differ. */
export function isBefore(a: Origin | undefined, b: Origin | undefined): boolean {
  if (a === undefined || b === undefined || a.node !== b.node) return false
  return a.incarnation === b.incarnation ? a.event < b.event : a.incarnation < b.incarnation
}
