/** What an incident is, and what identifies it. `incidents.ts` has its transitions. */

import { sha256 } from "@noble/hashes/sha2.js"
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js"
import type { WallTime } from "../../../protocol/units.ts"
import type { ReportedEvent, Severity } from "../../../protocol/witness/summaries.ts"
import type { Origin } from "./evidence.ts"
import type { Closure } from "./notification.ts"
import type { Labels } from "./rules/matchers.ts"

/** One line of an incident's history, for example why a receiver was not notified. */
export interface Note {
  readonly at: WallTime
  /** `undefined` if the note is about the incident itself. */
  readonly receiver: string | undefined
  readonly text: string
}

export interface Incident {
  readonly id: string
  readonly kind: string
  readonly severity: Severity
  /** For example `node a2`. */
  readonly subject: string
  readonly title: string
  readonly detail: string
  readonly labels: Labels
  readonly phase: "pending" | "open" | "clearing" | "resolved"
  readonly acknowledged: { readonly by: string; readonly at: WallTime } | undefined
  /** When its first event arrived. */
  readonly since: WallTime
  /** When it opened; `undefined` if it never did. */
  readonly openedAt: WallTime | undefined
  /** When it last moved to a site with other receivers (`between-sites.ts`). */
  readonly handedOverAt?: WallTime | undefined
  /** When a `pending` incident opens, or when a `clearing` incident or a one-off event is resolved. */
  readonly dueAt: WallTime | undefined
  readonly resolvedAt: WallTime | undefined
  /** When its condition began (`course.ts`). Missing in incidents stored by older versions. */
  readonly beganAt?: WallTime | undefined
  /** The time of the event with which it last began, by the reporter's clock. */
  readonly eventAt?: WallTime | undefined
  /** While it is `resolved`: why, unless its condition has ended. */
  readonly closure?: Closure | undefined
  /** How many times it started or recurred. */
  readonly count: number
  /** When it started or recurred; only the most recent times. */
  readonly beginnings: readonly WallTime[]
  readonly notes: readonly Note[]
  /** Origin of the latest event that reported its start. Missing in incidents stored by older versions. */
  readonly reported?: Origin | undefined
  /** Set if an operator caused the condition, for example by a reboot. Nothing is sent before this time. */
  readonly plannedUntil?: WallTime | undefined
  /** While it is `clearing`: from this time on, a return of the condition pages again. */
  readonly recoveredAt?: WallTime | undefined
  /** While it is `clearing`: its reporter has restarted, and nothing shows that the condition has ended. */
  readonly awaitsReport?: true | undefined
  /** It was over when it was first reported, and is sent although it is `clearing` (SPEC A6.8). */
  readonly isMissed?: true | undefined
  /** When such returns happened; only the most recent times. */
  readonly relapses?: readonly WallTime[] | undefined
  /** When its condition last ended. */
  readonly endedAt?: WallTime | undefined
  /** The list of problems that names its condition (`problems.ts`). */
  readonly listedBy?: string | undefined
  /** Its condition has interrupted a service. */
  readonly isOutage?: true | undefined
  /** It is reported as already over (`brief.ts`). */
  readonly isBrief?: true | undefined
}

/** By symptom. There is one incident at a time for each kind and subject. */
export type Incidents = ReadonlyMap<string, Incident>

/** An event with the names of the site and nodes that it is about. */
export interface PlacedEvent extends ReportedEvent {
  /** The subject's site, or else the reporter's. */
  readonly site?: string | undefined
  /** The second site or node, if the event is about two. */
  readonly peer?: string | undefined
  readonly node?: string | undefined
  /** For a silent site with one node: its name. It is no label, so rules for that node do not match. */
  readonly onlyNode?: string | undefined
  /** For a service or ticket that has left `site`: its new site. */
  readonly movedTo?: string | undefined
  /** When the condition began, if the witness waited before it raised the event. */
  readonly beganAt?: WallTime | undefined
  /** For an interruption of a service: the post that brought it reported the service as running again. */
  readonly running?: { readonly on: string; readonly at_ms: number } | undefined
}

/** A placed event of a cluster. */
export interface Signal {
  readonly event: PlacedEvent
  readonly cluster: string
}

/** An operator's settings for a kind of incident. */
export interface KindRule {
  readonly severity?: Severity | undefined
  readonly forMs?: number | undefined
  readonly clearMs?: number | undefined
  readonly plannedMs?: number | undefined
}

const notesKept = 40

export function symptomOf(kind: string, subject: string): string {
  return `${kind} ${subject}`
}

export function isFiring({ phase }: Incident): boolean {
  return phase === "open" || phase === "clearing"
}

/** Since when its present receivers are responsible for it; `undefined` if it never opened. */
export function routedAt({ openedAt, handedOverAt }: Incident): WallTime | undefined {
  return handedOverAt !== undefined && handedOverAt > (openedAt ?? 0) ? handedOverAt : openedAt
}

/** Whether the incident is a one-off event, which is resolved after a fixed time. */
export function isMomentary({ phase, dueAt }: Incident): boolean {
  return phase === "open" && dueAt !== undefined
}

/** Adds a note, unless the last note for the same receiver has the same text. */
export function noted(incident: Incident, text: string, at: WallTime, receiver?: string): Incident {
  const last = incident.notes.findLast((note) => note.receiver === receiver)
  if (last?.text === text) return incident
  return { ...incident, notes: [...incident.notes, { at, receiver, text }].slice(-notesKept) }
}

/**
 * 128 bits of SHA-256 in hexadecimal. `cause` is the epoch or incarnation that the incident is about.
 * The id is the same everywhere, so that a pager merges all reports.
 */
export function incidentId(cluster: string, kind: string, subject: string, cause: string): string {
  return bytesToHex(sha256(utf8ToBytes(JSON.stringify([cluster, kind, subject, cause])))).slice(0, 32)
}

/** Sets when an incident whose condition has ended is resolved, and says so in its history. */
export function clearingUntil(incident: Incident, dueAt: WallTime, now: WallTime): Incident {
  if (incident.phase === "clearing" && incident.dueAt === dueAt) return incident
  const text = `ended; will be resolved if it does not recur within ${Math.round((dueAt - now) / 1_000)} s`
  return noted({ ...incident, phase: "clearing", dueAt }, text, now)
}
