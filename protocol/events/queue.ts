/** What a queue of events gives up first, on a node and at the witness (SPEC A21). Pure. */
import type { ReportedEvent } from "../witness/summaries.ts"
import { entryOfKind } from "./catalogue.ts"

type Queued = ReportedEvent & { readonly site?: string | undefined }

export const queuedEventsMax = 100

/** Whether the event neither opens nor ends an incident. */
export function isHistory({ kind, severity }: ReportedEvent): boolean {
  return entryOfKind(kind, severity).effect === "noted"
}

export function isCritical(event: ReportedEvent): boolean {
  const { effect, severity } = entryOfKind(event.kind, event.severity)
  return effect !== "noted" && (severity === "critical" || event.severity === "critical")
}

/** Keeps the last event of each kind and subject, which leaves each condition in its final state. */
export function withoutRepeats<Event extends Queued>(events: readonly Event[]): readonly Event[] {
  const keyOf = ({ kind, subject, site }: Event): string => `${kind} ${site} ${subject}`
  const last = new Map(events.map((event, index) => [keyOf(event), index]))
  return events.filter((event, index) => last.get(keyOf(event)) === index)
}

/** A full queue drops repeats, then history, warnings, ends and critical events, each oldest first. */
export function bounded<Event extends Queued>(events: readonly Event[]): readonly Event[] {
  if (events.length <= queuedEventsMax) return events
  const distinct = withoutRepeats(events)
  const kept = new Set(distinct.toSorted((a, b) => rankOf(a) - rankOf(b)).slice(-queuedEventsMax))
  return distinct.filter((event) => kept.has(event))
}

function rankOf(event: ReportedEvent): number {
  if (isHistory(event)) return 0
  if (isCritical(event)) return 3
  return entryOfKind(event.kind, event.severity).effect === "ends" ? 2 : 1
}
