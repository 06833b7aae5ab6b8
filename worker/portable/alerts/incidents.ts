/**
 * Turns events into incidents. Pure: takes incidents, an event and the time, and returns the new incidents.
 *
 *   (none)       -- condition that must last -----> pending
 *   (none)       -- other condition or occurrence > open
 *   pending      -- has lasted long enough -------> open
 *   pending      -- ended before that ------------> resolved      (never reported; its notes have the reason)
 *   open         -- ended ------------------------> clearing      (still firing, because it may come back)
 *   open         -- operator acknowledges --------> open, acknowledged
 *   clearing     -- came back --------------------> open          (the same incident, with a higher count)
 *   clearing     -- came back after a recovery ---> resolved, then open again (`relapse`)
 *   clearing     -- did not come back ------------> resolved
 *   resolved     -- back within `flapWindowMs` ---> open          (the same incident)
 *
 * A recurring incident must stay clear for longer each time before it is resolved. A node that flaps for an
 * hour is therefore one incident with a count. Whether a condition has ended does not depend on events alone
 * (`evidence.ts`).
 */

import { type CatalogueEntry, entryOfKind } from "../../../protocol/events/catalogue.ts"
import { clearMs, removal } from "../../../protocol/events/entry.ts"
import { earliest, type WallTime, wallTime } from "../../../protocol/units.ts"
import { briefHold, isOnlyCritical, isOutage, lastsAt } from "./brief.ts"
import { beginningOf } from "./course.ts"
import { type ConditionState, type Evidence, isBefore, noEvidence, originOf } from "./evidence.ts"
import { clearHold, flapWindowMs, recoveryTime, withBeginning } from "./flapping.ts"
import {
  clearingUntil,
  type Incident,
  type Incidents,
  isMomentary,
  type KindRule,
  noted,
  type PlacedEvent,
  type Signal,
  symptomOf,
} from "./incident.ts"
import { newEvent } from "./new-event.ts"
import { newIncident, placeOf, severityOf, subjectOf } from "./new-incident.ts"
import type { Closure } from "./notification.ts"

/** A cluster of 64 nodes with every link down has fewer incidents. Critical ones have twice the room. */
const incidentsMax = 400

/** The inputs for evaluating incidents. */
export interface IncidentContext {
  readonly rules: Readonly<Record<string, KindRule>>
  readonly evidence: Evidence
}

/** Applies one event. Incidents that do not change stay the same objects. */
export function takeSignal(
  incidents: Incidents,
  signal: Signal,
  judgement: IncidentContext,
  now: WallTime,
): Incidents {
  const { event } = signal
  const entry = entryOfKind(event.kind, event.severity)
  switch (entry.effect) {
    case "noted":
      return incidents
    case "ends":
      return entry.ends.reduce((all, kind) => end(all, kind, signal, judgement, now), incidents)
    case "opens":
      return beginCondition(incidents, entry, signal, judgement, now)
    case "happens":
      return begin(incidents, entry, signal, judgement.rules[event.kind] ?? {}, now)
  }
}

/** The incidents whose phase contradicts the evidence, each with the state that the evidence shows. */
export function contradicted(
  incidents: Incidents,
  { standing }: Evidence,
): readonly (readonly [string, Incident, ConditionState])[] {
  return [...incidents].flatMap(([symptom, incident]) => {
    const { phase } = incident
    if (phase === "resolved") return []
    const found = standing(incident)
    if (isMomentary(incident) && found === "restarted") return []
    const isWrong = phase === "clearing" ? found === "lasts" : found === "ended" || found === "restarted"
    return isWrong || found === "removed" ? [[symptom, incident, found] as const] : []
  })
}

/** Ends or reopens an incident to match the evidence. */
export function corrected(
  incident: Incident,
  standing: ConditionState,
  { rules }: IncidentContext,
  now: WallTime,
): Incident {
  if (standing === "removed")
    return resolved(incident, "its subject was removed from the configuration", now, "removed")
  const rule = rules[incident.kind] ?? {}
  if (standing === "restarted")
    return { ...ended(incident, rule, { atLeast: reportedAgainMs, now }), awaitsReport: true }
  if (standing !== "lasts") return ended(incident, rule, { atLeast: 0, now })
  const text = "it had not ended"
  return noted({ ...incident, phase: "open", dueAt: undefined }, text, now)
}

/** After a restart, a node reports ongoing conditions again within this time. */
const reportedAgainMs = 600_000

/** Opens, resolves and forgets incidents whose deadlines have passed. */
export function expireIncidents(incidents: Incidents, now: WallTime): Incidents {
  let next = incidents
  for (const [symptom, incident] of incidents) {
    const { dueAt, phase } = incident
    if (phase === "resolved") {
      if (now - (incident.resolvedAt ?? now) > flapWindowMs) next = without(next, symptom)
      continue
    }
    if (dueAt === undefined || dueAt > now) continue
    const closure = isMomentary(incident) ? "expired" : undefined
    const after =
      phase === "pending" ? opened(incident, now) : resolved(incident, "it did not recur", now, closure)
    next = new Map(next).set(symptom, after)
  }
  return next
}

/** When `expireIncidents` next has work to do. Forgetting resolved incidents does not trigger a run. */
export function nextExpiry(incidents: Incidents): WallTime | undefined {
  const live = [...incidents.values()].filter(({ phase }) => phase !== "resolved")
  return earliest(...live.map(({ dueAt }) => dueAt))
}

export function acknowledged(incident: Incident, by: string, now: WallTime): Incident {
  return noted({ ...incident, acknowledged: { by, at: now } }, `acknowledged by ${by}`, now)
}

/** Resolves an incident manually. If its condition still holds, the next event reopens it. */
export function resolvedBy(incident: Incident, by: string, now: WallTime): Incident {
  return resolved(incident, `resolved by ${by}`, now, "manual")
}

/** Whether the change from `was` to `is` is the return of a condition after a recovery (SPEC A6.7). */
export function isRelapse(was: Incident, is: Incident, now: WallTime): boolean {
  if (was.phase === "open") return (lastsAt(is) ?? Infinity) <= now
  return was.phase === "clearing" && is.phase === "open" && (was.recoveredAt ?? Infinity) <= now
}

/** The first half of a relapse. Only a resolution ends an acknowledgement that was given at a pager. */
export function recovered(incident: Incident, now: WallTime): Incident {
  return resolved(incident, "it had recovered or moved before it returned", now, "returned")
}

/** The second half: `was` is the recovered incident, and `is` has the news about the condition. */
export function relapse(was: Incident, is: Incident, { rules }: IncidentContext, now: WallTime): Incident {
  const entry = entryOfKind(is.kind, "warning")
  const forMs = rules[is.kind]?.forMs ?? (entry.effect === "opens" ? entry.forMs : 0)
  const again: Incident = {
    ...is,
    beganAt: is.beginnings.at(-1),
    ...(forMs > 0 ? { phase: "pending", dueAt: wallTime(now + forMs) } : { openedAt: now }),
    acknowledged: undefined,
    count: was.isBrief ? is.count : was.count + 1,
    isBrief: undefined,
    beginnings: withBeginning(was.beginnings, now),
    relapses: withBeginning(was.relapses ?? [], now),
    notes: was.notes,
  }
  return noted(again, `happened again (${again.count} times)`, now)
}

function begin(
  incidents: Incidents,
  entry: CatalogueEntry & { readonly effect: "opens" | "happens" },
  signal: Signal,
  rule: KindRule,
  now: WallTime,
): Incidents {
  const { event } = signal
  const subject = subjectOf(entry, signal)
  const symptom = symptomOf(event.kind, subject)
  const known = incidents.get(symptom)
  const forMs = entry.effect === "opens" ? (rule.forMs ?? entry.forMs) : 0
  const lasts = entry.effect === "happens" ? wallTime(now + entry.lastsMs) : undefined
  const plannedMs = event.severity === "info" ? entry.plannedMs : undefined
  const plannedUntil = plannedMs === undefined ? undefined : wallTime(now + (rule.plannedMs ?? plannedMs))
  if (known === undefined) {
    const fresh = { ...newIncident(entry, signal, rule, now), plannedUntil }
    const room = fresh.severity === "critical" ? 2 * incidentsMax : incidentsMax
    if (incidents.size >= room) return overflow(incidents, signal, now)
    const incident =
      forMs > 0 ? { ...fresh, dueAt: wallTime(now + forMs) } : opened({ ...fresh, dueAt: lasts }, now)
    return new Map(incidents).set(symptom, incident)
  }
  const report = { event, entry, rule, forMs, lasts, plannedUntil }
  const isActive = known.phase === "pending" || known.phase === "open"
  const next = isActive ? repeated(known, report) : recurred(known, report, now)
  return next === known ? incidents : new Map(incidents).set(symptom, next)
}

/** An event that begins a condition, with what the catalogue and the operator's rule make of it. */
interface Beginning {
  readonly event: PlacedEvent
  readonly entry: CatalogueEntry & { readonly effect: "opens" | "happens" }
  readonly rule: KindRule
  /** How long the condition must last before its incident opens. */
  readonly forMs: number
  /** When the incident of a one-off event expires. */
  readonly lasts: WallTime | undefined
  readonly plannedUntil: WallTime | undefined
}

/** A condition that has not ended is reported again. Returns `known` if the report has no news. */
function repeated(known: Incident, { event, entry, rule, lasts, plannedUntil }: Beginning): Incident {
  const { detail } = event
  const reported = originOf(event.id)
  // The witness sees only that a node is missing. The node's neighbours know why.
  if (known.plannedUntil !== undefined && reported === undefined) return known
  const isNews = known.detail !== detail || lasts !== undefined || isBefore(known.reported, reported)
  if (!isNews) return known
  // A failover out of a silenced site must page even if it follows a takeover that did not.
  const severity = event.movedTo === undefined ? known.severity : severityOf(entry, event, rule)
  return {
    ...known,
    detail,
    severity,
    labels: lasts === undefined ? known.labels : { ...known.labels, ...placeOf(event), severity },
    reported,
    plannedUntil: plannedUntil && (known.plannedUntil ?? plannedUntil),
    eventAt: lasts === undefined ? known.eventAt : event.at,
    dueAt: known.listedBy === undefined ? (lasts ?? known.dueAt) : known.dueAt,
  }
}

/** The condition of an incident that is clearing or resolved has returned. */
function recurred(known: Incident, report: Beginning, now: WallTime): Incident {
  const { event, entry, rule, forMs, lasts, plannedUntil } = report
  const wasResolved = known.phase === "resolved"
  // The returns of a brief incident are one spell, and do not make it flap. Nor does planned work.
  const isSameSpell = !wasResolved && (known.isBrief || hasMovedWhileDown(known, event, now))
  const wasNormal =
    entry.isOftenBrief && wasResolved && (known.beginnings.at(-1) ?? 0) + forMs > (known.resolvedAt ?? now)
  const hasLasted = known.awaitsReport && !wasResolved
  // A partition that never opened was only inferred from a late report.
  const wasMistaken =
    event.kind === "wan-cut" &&
    wasResolved &&
    (known.beginnings.at(-1) ?? 0) > (known.openedAt ?? 0) &&
    known.endedAt === known.resolvedAt
  const isUncounted = hasLasted || wasMistaken || isSameSpell || wasNormal || known.plannedUntil !== undefined
  const beginnings = withBeginning(isUncounted ? known.beginnings.slice(0, -1) : known.beginnings, now)
  const severity = wasResolved ? severityOf(entry, event, rule) : known.severity
  const again = {
    ...known,
    detail: event.detail,
    severity,
    // It may recur at another place, where other routes, silences and explanations apply.
    labels: { ...known.labels, ...placeOf(event), severity },
    reported: originOf(event.id),
    plannedUntil,
    beganAt: known.phase === "resolved" ? beginningOf(event, now) : known.beganAt,
    eventAt: event.at,
    beginnings,
    count: hasLasted || wasMistaken || wasNormal ? known.count : known.count + 1,
    awaitsReport: undefined,
    resolvedAt: undefined,
    isMissed: undefined,
    listedBy: undefined,
    ...(wasResolved && { isBrief: undefined, isOutage: undefined }),
    dueAt: lasts,
  }
  const text = hasLasted ? "it had not ended" : `happened again (${again.count} times)`
  if (wasResolved && forMs > 0)
    return { ...again, phase: "pending", acknowledged: undefined, dueAt: wallTime(now + forMs) }
  // An acknowledgement stays valid while the incident comes and goes, but not after it was resolved.
  const acknowledgement = wasResolved ? undefined : known.acknowledged
  const open: Incident = {
    ...again,
    phase: "open",
    acknowledged: acknowledgement,
    openedAt: wasResolved ? now : (known.openedAt ?? now),
  }
  return noted(open, text, now)
}

/** While its ticket moves, no site reports a service as down for a moment. */
function hasMovedWhileDown({ kind, labels, endedAt }: Incident, event: PlacedEvent, now: WallTime): boolean {
  return kind === "service-down" && placeOf(event).site !== labels.site && now - (endedAt ?? 0) < lateMs
}

/** Opens an incident, and resolves it at once if its condition has already ended (a late report). */
function beginCondition(
  before: Incidents,
  entry: CatalogueEntry & { readonly effect: "opens" },
  signal: Signal,
  { evidence, rules }: IncidentContext,
  now: WallTime,
): Incidents {
  const { kind, at } = signal.event
  const rule = rules[kind] ?? {}
  const isLate = evidence.isEachEventNew && now - at >= lateMs
  const forMs = rule.forMs ?? (isLate ? reconnectedWithinMs.get(kind) : undefined)
  const after = begin(before, entry, signal, { ...rule, forMs }, now)
  const symptom = symptomOf(signal.event.kind, subjectOf(entry, signal))
  const was = before.get(symptom)
  const is = after.get(symptom)
  if (is === undefined || is === was) return after
  const wasActive = was?.phase === "pending" || was?.phase === "open"
  if (wasActive || (evidence.standing(is) !== "ended" && !evidence.isOutdated(signal.event))) {
    // The site's state may have opened the incident just before this event arrived.
    const learnedAt = is.beginnings.at(-1) ?? is.since
    const isLateNews = isLate && now - learnedAt < lateMs && learnedAt - at >= lateMs
    // The nodes now drop their undelivered pages, so `group_wait` must not drop this one (SPEC A24.3).
    const isOwed = isLateNews && is.phase === "open" && isOnlyCritical(is, at, after)
    return isOwed ? new Map(after).set(symptom, { ...is, isOutage: true }) : after
  }
  if (isFromOtherHalf(before, is, at, now) || isFromReturningNode(before, signal.event, evidence, now))
    return before
  const text = "it had ended before it was reported"
  if (evidence.isEachEventNew && isMissedOutage(was, is, signal.event, now)) {
    const over = { ...is, detail: `already over (${text}): ${is.detail}` }
    const clearing = ended(over, rules[is.kind] ?? {}, { atLeast: missedOutageMs, now })
    return new Map(after).set(symptom, { ...clearing, recoveredAt: now, isMissed: true })
  }
  const isUntold = was?.isBrief || was === undefined || (was.resolvedAt ?? Infinity) < signal.event.at
  if (isUntold && isOutage(is, now))
    return new Map(after).set(symptom, ended(is, rules[is.kind] ?? {}, { atLeast: 0, now }))
  // An incident that is still firing continues to clear.
  const past = was?.phase === "clearing" ? { ...was, count: is.count } : resolved(is, text, now)
  return new Map(after).set(symptom, past)
}

/** A report that is this late has waited for the witness. */
const lateMs = 5_000
/** How long a late report waits, because the repair that let it through may also end its condition. */
const reconnectedWithinMs: ReadonlyMap<string, number> = new Map([
  // When the witness is back, the members of a site find that out one by one (SPEC W17).
  ["witness-unreachable", 35_000],
  // A site that returns from isolation may reach the witness before it hears the other sites.
  ["wan-cut", 5_000],
])
/** Longer than any sensible `group_wait`. */
const missedOutageMs = 300_000

/** The half of a split site that has quorum reports the other half within this time. */
const splitKnownWithinMs = 15_000

/**
 * A node that was cut off says on its return that it had lost the others. If the site reported the split when
 * it happened, the nodes that were really missing already have their incidents.
 */
function isFromOtherHalf(known: Incidents, late: Incident, at: WallTime, now: WallTime): boolean {
  const isThen = (began: WallTime): boolean =>
    began < now && began > at - lateMs && began < at + splitKnownWithinMs
  const isOtherSide = ({ kind, labels, reported, isMissed, beginnings }: Incident): boolean =>
    kind === "node-down" &&
    labels.site === late.labels.site &&
    labels.node !== late.labels.node &&
    reported?.node !== late.reported?.node &&
    !isMissed &&
    beginnings.some(isThen)
  return late.kind === "node-down" && [...known.values()].some(isOtherSide)
}

/** A frozen node notices the split only when it thaws, at the end of its own incident (SPEC A1.4). */
function isFromReturningNode(
  known: Incidents,
  event: PlacedEvent,
  { accuserOf }: Evidence,
  now: WallTime,
): boolean {
  const accuser = event.kind === "node-down" ? accuserOf?.(event) : undefined
  const own = accuser === undefined ? undefined : known.get(symptomOf("node-down", `node ${accuser}`))
  if (own === undefined || (own.beginnings.at(-1) ?? now) > event.at) return false
  if (own.phase === "open" || own.phase === "pending") return now - event.at < lateMs
  return own.endedAt !== undefined && own.endedAt >= event.at && own.endedAt - event.at < lateMs
}

/** Whether this is the first news of a critical incident, because the witness was away (SPEC A6). */
function isMissedOutage(
  was: Incident | undefined,
  is: Incident,
  { at, kind }: PlacedEvent,
  now: WallTime,
): boolean {
  const isNew = was === undefined || (was.resolvedAt !== undefined && was.resolvedAt < at)
  const wouldPage = is.phase === "open" && is.severity === "critical" && is.plannedUntil === undefined
  // A split brain may have damaged data, however soon it ended.
  return isNew && wouldPage && (now - at >= lateMs || kind === "dual-active")
}

function end(
  incidents: Incidents,
  kind: string,
  signal: Signal,
  { rules, evidence }: IncidentContext,
  now: WallTime,
): Incidents {
  const symptom = symptomOf(kind, subjectOf(entryOfKind(kind, "warning"), signal))
  const known = incidents.get(symptom)
  if (known === undefined || known.phase === "resolved") return incidents
  if (signal.event.cause === removal)
    return new Map(incidents).set(symptom, corrected(known, "removed", { rules, evidence }, now))
  if (known.phase === "clearing" && !known.awaitsReport) return incidents
  // The end event arrived late, and the condition has recurred since.
  if (isBefore(originOf(signal.event.id), known.reported) || evidence.standing(known) === "lasts")
    return incidents
  return new Map(incidents).set(symptom, ended(known, rules[kind] ?? {}, { atLeast: 0, now }))
}

/** `atLeast`: how long the condition must stay clear, in ms, if its kind does not require more. */
function ended(
  incident: Incident,
  rule: KindRule,
  { atLeast, now }: { readonly atLeast: number; readonly now: WallTime },
): Incident {
  const known = { ...incident, endedAt: now, listedBy: undefined, awaitsReport: undefined }
  if (known.phase === "pending") return resolved(known, "it ended before its `for` duration had passed", now)
  const entry = entryOfKind(known.kind, "warning")
  const base = rule.clearMs ?? (entry.effect === "opens" ? entry.clearMs : clearMs)
  const hold = Math.max(clearHold(known.beginnings, base, now), atLeast, known.isBrief ? briefHold(rule) : 0)
  if (hold === 0) return resolved(known, "it ended", now)
  const recoveredAt = wallTime(now + Math.max(recoveryTime(known.relapses ?? [], base, now), atLeast))
  const over = { ...known, recoveredAt: known.isBrief ? undefined : recoveredAt }
  return clearingUntil(over, wallTime(now + hold), now)
}

function opened(incident: Incident, now: WallTime): Incident {
  const dueAt =
    incident.phase === "pending" && incident.dueAt !== undefined && incident.dueAt <= now
      ? undefined
      : incident.dueAt
  return noted({ ...incident, phase: "open", openedAt: now, dueAt }, "opened", now)
}

function resolved(incident: Incident, text: string, now: WallTime, closure?: Closure): Incident {
  return noted(
    { ...incident, phase: "resolved", dueAt: undefined, resolvedAt: now, closure },
    `resolved: ${text}`,
    now,
  )
}

/** Forgets a resolved incident to make room. If there is none, one incident reports the overflow. */
function overflow(incidents: Incidents, signal: Signal, now: WallTime): Incidents {
  const [symptom] = [...incidents].find(([, { phase }]) => phase === "resolved") ?? []
  if (symptom !== undefined) {
    const room = without(incidents, symptom)
    return takeSignal(room, signal, { rules: {}, evidence: noEvidence }, now)
  }
  const event = newEvent("incidents-overflow", Math.floor(now / flapWindowMs), {
    at: signal.event.at,
    subject: "witness",
    detail: `more than ${incidentsMax} incidents; not recorded: ${signal.event.kind} of ${signal.event.subject}`,
  })
  const entry = entryOfKind(event.kind, event.severity)
  if (entry.effect !== "happens") return incidents
  const known = incidents.get(symptomOf(event.kind, subjectOf(entry, { ...signal, event })))
  if (known !== undefined) return incidents
  const fresh = newIncident(entry, { ...signal, event }, {}, now)
  return new Map(incidents).set(
    symptomOf(fresh.kind, fresh.subject),
    opened({ ...fresh, dueAt: wallTime(now + entry.lastsMs) }, now),
  )
}

function without(incidents: Incidents, symptom: string): Incidents {
  const rest = new Map(incidents)
  rest.delete(symptom)
  return rest
}
