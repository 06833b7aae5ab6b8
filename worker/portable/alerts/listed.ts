/** Opens the incidents that listed problems lack, and ties each incident to its list (SPEC A23). Pure. */

import { type WallTime, wallTime } from "../../../protocol/units.ts"
import { isOnlyCritical } from "./brief.ts"
import type { Evidence, ListedProblem } from "./evidence.ts"
import { type Incident, type Incidents, isMomentary, type KindRule, type PlacedEvent } from "./incident.ts"
import type { IncidentContext } from "./incidents.ts"

/** A list that arrives with the event that ends a problem, or just after it, may be older than that event. */
const listAgeMaxMs = 10_000

/** The events that would have opened the missing incidents. */
export function missingEvents(incidents: Incidents, { problems }: Evidence): readonly PlacedEvent[] {
  return [...(problems?.open ?? [])].flatMap(([symptom, problem]) =>
    problem.isLasting && isMissing(incidents.get(symptom), problem) ? [problem.event] : [],
  )
}

function isMissing(incident: Incident | undefined, { at }: ListedProblem): boolean {
  if (incident === undefined) return true
  if (incident.phase === "pending" || incident.phase === "open") return false
  // An operator has resolved it although it lasts.
  if (incident.listedBy !== undefined) return false
  const end: WallTime | undefined = incident.endedAt ?? incident.resolvedAt
  return end === undefined || at >= end + listAgeMaxMs
}

/** Notes on each incident what the lists say about it. Returns the same map if nothing changes. */
export function withListings(
  incidents: Incidents,
  { evidence: { problems, isEachEventNew }, rules }: IncidentContext,
): Incidents {
  if (problems === undefined) return incidents
  let next = incidents
  for (const [symptom, was] of incidents) {
    const problem = problems.open.get(symptom)
    let is = listed(was, problem)
    const isNewlyListed = problem !== undefined && is !== was && was.listedBy === undefined
    if (isNewlyListed && rules[is.kind]?.forMs === undefined) is = withTimeServed(is, problem)
    const isOutage =
      problems.outages.includes(symptom) ||
      (isNewlyListed && isEachEventNew && hasLastedUnnoticed(is, problem, incidents))
    if ((is.phase !== "resolved" || isDroppedCheck(is)) && !is.isOutage && isOutage)
      is = asOutage(is, rules[is.kind])
    if (is !== was) next = new Map(next).set(symptom, is)
  }
  return next
}

/** Leaves time for the incident that explains this one. */
const pendingMinMs = 10_000

/** If the event was lost, the time that the problem has already lasted counts towards the kind's `for`. */
function withTimeServed(incident: Incident, problem: ListedProblem): Incident {
  const { phase, dueAt, beginnings, since, reported } = incident
  if (phase !== "pending" || dueAt === undefined || reported) return incident
  const began = beginnings.at(-1) ?? since
  const served = Math.max(began - problem.event.at, 0)
  return { ...incident, dueAt: wallTime(Math.min(dueAt, Math.max(dueAt - served, began + pendingMinMs))) }
}

/** A witness that is running learns of every problem within this time (SPEC A23.2). */
const noticedWithinMs = 45_000

/**
 * Whether a critical problem began while the witness was away, and still lasts (SPEC A24.3).
 * The witness's return often ends such a problem at once, and the nodes then drop their undelivered pages.
 */
function hasLastedUnnoticed(incident: Incident, { event }: ListedProblem, all: Incidents): boolean {
  const learnedAt = incident.beginnings.at(-1) ?? incident.since
  return learnedAt - event.at >= noticedWithinMs && isOnlyCritical(incident, event.at, all)
}

/** It ended within its `for` duration, perhaps before a list could say that it had moved a service. */
function isDroppedCheck({ kind, openedAt, endedAt, beginnings, closure }: Incident): boolean {
  const wasOpened = openedAt !== undefined && openedAt >= (beginnings.at(-1) ?? 0)
  return kind === "check-failing" && endedAt !== undefined && closure === undefined && !wasOpened
}

/** What has interrupted a service need not last to become an incident, unless the operator's rule says so. */
function asOutage(incident: Incident, rule: KindRule | undefined): Incident {
  if (incident.phase === "resolved" && rule?.forMs === undefined) {
    const openedAt = incident.endedAt
    return {
      ...incident,
      isOutage: true,
      phase: "clearing",
      openedAt,
      dueAt: openedAt,
      resolvedAt: undefined,
    }
  }
  const opensNow = incident.phase === "pending" && rule?.forMs === undefined
  return { ...incident, isOutage: true, dueAt: opensNow ? incident.since : incident.dueAt }
}

function listed(incident: Incident, problem: ListedProblem | undefined): Incident {
  const { phase, listedBy, dueAt } = incident
  if (phase === "resolved" || phase === "clearing")
    return problem === undefined && listedBy !== undefined ? { ...incident, listedBy: undefined } : incident
  if (!problem?.isLasting || listedBy === problem.source) return incident
  // The incident of a one-off event now lasts as long as its problem.
  return { ...incident, listedBy: problem.source, dueAt: isMomentary(incident) ? undefined : dueAt }
}
