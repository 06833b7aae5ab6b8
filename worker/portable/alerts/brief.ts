/**
 * Outages that are over before anyone could be paged (SPEC A24). Pure.
 *
 * `group_wait` drops an incident that ends in time. That is right for a blip, but not if clients were
 * interrupted. Such an incident becomes *brief*: it is sent once as already over, and stays firing for a
 * while, so that further short returns (a crash loop) only raise its count. A return that lasts pages again,
 * because the reader of the first page believes that all is well.
 */
import { earliest, type WallTime, wallTime } from "../../../protocol/units.ts"
import { clearHold, isFlapping } from "./flapping.ts"
import type { Group } from "./groups.ts"
import { clearingUntil, type Incident, type Incidents, type KindRule } from "./incident.ts"
import type { Notification } from "./notification.ts"

/** A brief incident is resolved when its condition has not returned for this many ms. */
export const briefHold = (rule: KindRule | undefined): number => rule?.clearMs ?? 120_000
const lastingMs = 30_000

/** Whether the incident has interrupted a service, or is about an agent that keeps crashing. */
export function isOutage(incident: Incident, now: WallTime): boolean {
  const { kind, plannedUntil } = incident
  if (plannedUntil !== undefined) return false
  if (incident.isOutage || ["service-failed", "service-lapsed", "service-incomplete"].includes(kind))
    return true
  return kind === "node-down" && isFlapping(incident, now)
}

/** Whether the incident is critical, and no other critical one was open between `beganAt` and its report. */
export function isOnlyCritical(incident: Incident, beganAt: WallTime, all: Incidents): boolean {
  const { id, severity, beginnings, since } = incident
  const learnedAt = beginnings.at(-1) ?? since
  if (severity !== "critical") return false
  return ![...all.values()].some(
    (other) =>
      other.severity === "critical" &&
      (other.openedAt ?? Infinity) < learnedAt &&
      other.id !== id &&
      (other.resolvedAt ?? Infinity) > beganAt,
  )
}

/** Marks the outages that have ended while their first page was still waiting. */
export function withBriefOutages(
  incidents: Incidents,
  groups: readonly Group[],
  rules: Readonly<Record<string, KindRule>>,
  now: WallTime,
): Incidents {
  let next = incidents
  for (const [symptom, incident] of incidents) {
    const { id, phase, endedAt, dueAt = now } = incident
    if (phase !== "clearing" || endedAt === undefined || incident.isMissed) continue
    const own = groups.filter(({ members, escalation }) => escalation === 0 && id in members)
    const wasWaiting = own.every(({ toldAt, from }) => toldAt === undefined && from >= endedAt)
    if (incident.isBrief || !wasWaiting || !isOutage(incident, now)) continue
    const until = Math.max(
      dueAt,
      Math.max(now, ...own.map(({ from }) => from)) + briefHold(rules[incident.kind]),
    )
    const brief: Incident = { ...incident, isBrief: true, recoveredAt: undefined }
    next = new Map(next).set(symptom, clearingUntil(brief, wallTime(until), now))
  }
  return next
}

/** The hold of a brief incident counts from its page, so it ends earlier if its group now sends `sooner`. */
export function withEarlierPages(
  incidents: Incidents,
  { sooner, all }: { readonly sooner: readonly Group[]; readonly all: readonly Group[] },
  rules: Readonly<Record<string, KindRule>>,
  now: WallTime,
): Incidents {
  const next = new Map(incidents)
  for (const [symptom, incident] of incidents) {
    const { id, kind, phase, isBrief, awaitsReport, beginnings, dueAt = now } = incident
    if (phase !== "clearing" || !isBrief || awaitsReport) continue
    if (!sooner.some(({ members }) => id in members)) continue
    const own = all.filter(({ members, escalation }) => escalation === 0 && id in members)
    const until =
      Math.max(...own.map(({ from }) => from)) + clearHold(beginnings, briefHold(rules[kind]), now)
    if (until < dueAt) next.set(symptom, clearingUntil(incident, wallTime(until), now))
  }
  return next
}

/** An incident whose condition was present when its page went out is an ordinary one. */
export function afterPages(incidents: Incidents, notifications: readonly Notification[]): Incidents {
  const paged = notifications.flatMap((each) => (each.action === "trigger" ? each.incidents : []))
  const ordinary = [...incidents].flatMap(([symptom, incident]) =>
    lastsAt(incident) !== undefined && paged.some(({ id }) => id === incident.id)
      ? [[symptom, { ...incident, isBrief: undefined }] as const]
      : [],
  )
  return ordinary.length === 0 ? incidents : new Map([...incidents, ...ordinary])
}

/** So is one whose return has lasted, if an operator has acknowledged it during that return. */
export function withAcknowledgedReturns(incidents: Incidents, now: WallTime): Incidents {
  let next = incidents
  for (const [symptom, incident] of incidents) {
    const { acknowledged, beginnings, since, endedAt = since } = incident
    const returnedAt = beginnings.at(-1) ?? since
    const isKnown = acknowledged !== undefined && acknowledged.at > returnedAt && returnedAt >= endedAt
    if (isKnown && (lastsAt(incident) ?? Infinity) <= now)
      next = new Map(next).set(symptom, { ...incident, isBrief: undefined })
  }
  return next
}

/** When the return of a brief incident has lasted long enough to page again. */
export function lastsAt({ isBrief, phase, beginnings, since, plannedUntil }: Incident): WallTime | undefined {
  if (!isBrief || phase !== "open") return undefined
  return plannedUntil ?? wallTime((beginnings.at(-1) ?? since) + lastingMs)
}

export function nextLasting(incidents: Incidents): WallTime | undefined {
  return earliest(...[...incidents.values()].map(lastsAt))
}
