/** Creates an incident from its first event. Pure. */

import { type CatalogueEntry, entryOfKind } from "../../../protocol/events/catalogue.ts"
import type { WallTime } from "../../../protocol/units.ts"
import type { Severity } from "../../../protocol/witness/summaries.ts"
import { beginningOf } from "./course.ts"
import { type Condition, originOf } from "./evidence.ts"
import {
  type Incident,
  incidentId,
  type KindRule,
  type PlacedEvent,
  type Signal,
  symptomOf,
} from "./incident.ts"

/** Creates the incident for a new condition or one-off event. It is not open yet. */
export function newIncident(
  entry: CatalogueEntry & { readonly effect: "opens" | "happens" },
  signal: Signal,
  rule: KindRule,
  now: WallTime,
): Incident {
  const { event, cluster } = signal
  const subject = subjectOf(entry, signal)
  const severity = severityOf(entry, event, rule)
  return {
    id: incidentId(cluster, event.kind, subject, event.cause ?? event.id),
    kind: event.kind,
    severity,
    subject,
    title: titleOf(entry, signal),
    detail: event.detail,
    labels: { cluster, kind: event.kind, severity, subject, ...placeOf(event) },
    phase: "pending",
    acknowledged: undefined,
    since: now,
    beganAt: beginningOf(event, now),
    eventAt: event.at,
    openedAt: undefined,
    dueAt: undefined,
    resolvedAt: undefined,
    count: 1,
    beginnings: [now],
    notes: [],
    reported: originOf(event.id),
  }
}

/** The labels that say where an event happened. */
export function placeOf(event: PlacedEvent): Record<"site" | "peer" | "node", string> {
  const { site = "", peer = "", node = "" } = event
  return { site, peer, node }
}

/** The key of the incident that an event opens. */
export function symptomIn(event: PlacedEvent): string {
  return symptomOf(event.kind, conditionOf(event, event.at).subject)
}

/** The condition that an event reports, without the cost of an incident's id. */
export function conditionOf(event: PlacedEvent, since: WallTime): Condition {
  const { kind, severity } = event
  const subject = subjectOf(entryOfKind(kind, severity), { event, cluster: "" })
  const labels = { cluster: "", kind, severity, subject, ...placeOf(event) }
  return { kind, subject, labels, beginnings: [since] }
}

/** The event's subject, prefixed with its type. It distinguishes incidents of the same kind. */
export function subjectOf({ noun }: CatalogueEntry, { event }: Signal): string {
  const { peer, site } = event
  const subject = `${noun} ${event.subject}`
  // Two sites that cannot reach the same third site are two incidents.
  return peer === undefined || noun !== "site" ? subject : `${subject} from ${site ?? "elsewhere"}`
}

/** A subject with two sites is a key, and does not read as part of a sentence. */
function titleOf(entry: CatalogueEntry, signal: Signal): string {
  const { kind, subject, site, peer, onlyNode } = signal.event
  if (kind === "site-silent" && onlyNode !== undefined)
    return `site ${subject} is silent: its only node, ${onlyNode}, does not reach the witness`
  if (kind === "wan-cut") return `sites ${site} and ${peer} reach the witness but not each other`
  if (kind === "site-unreachable" && site !== undefined && peer !== undefined)
    return `site ${subject} ${entry.title} from ${site}`
  return `${subjectOf(entry, signal)} ${entry.title}`
}

const severities: readonly Severity[] = ["info", "warning", "critical"]

/** An event may raise the severity that the catalogue has for its kind, but not lower it. */
export function severityOf(entry: CatalogueEntry, event: PlacedEvent, rule: KindRule): Severity {
  const isRaised = severities.indexOf(event.severity) > severities.indexOf(entry.severity)
  return rule.severity ?? (isRaised ? event.severity : entry.severity)
}
