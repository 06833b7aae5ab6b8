/**
 * What is known of a condition besides the event at hand. Events arrive late, twice, or from another node
 * than the one that reported the beginning, and some never arrive. So the latest reports on the state of the
 * cluster decide whether an incident may begin or end, whoever sent them (SPEC A6). Pure.
 */

import { endsOf } from "../../protocol/events/catalogue.ts"
import type { WallTime } from "../../protocol/units.ts"
import type { PlacedEvent } from "./incidents.ts"
import type { Labels } from "./rules/matchers.ts"

/**
 * `lasts`, `ended`: the latest reports say so. `restarted`: the node that reported it has started again
 * since, and reports again what still lasts. `unknown`: only events tell.
 */
export type Standing = "lasts" | "ended" | "restarted" | "unknown"

/** The part of an incident that the evidence is about. */
export interface Condition {
  readonly kind: string
  /** With the word for what it is, for example `node a2`. */
  readonly subject: string
  readonly labels: Labels
  /** When it began or came back, oldest first. */
  readonly beginnings: readonly WallTime[]
  readonly reported?: Origin | undefined
}

export interface Evidence {
  readonly standing: (condition: Condition) => Standing
  /** Whether the node that sent this event has reported the end of the condition later. */
  readonly isOutdated: (event: PlacedEvent) => boolean
}

export const noEvidence: Evidence = { standing: () => "unknown", isOutdated: () => false }

/** Whether one of these events is a later end that the same node reported (`Evidence.isOutdated`). */
export function isOutdatedBy(event: PlacedEvent, others: Iterable<PlacedEvent>): boolean {
  const ends = endsOf(event.kind)
  const origin = originOf(event.id)
  for (const { id, kind, subject } of others) {
    if (subject === event.subject && ends.includes(kind) && isBefore(origin, originOf(id))) return true
  }
  return false
}

/** The node that noticed an event, its start, and the number of the event since then. */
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
