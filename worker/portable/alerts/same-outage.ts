/**
 * Keeps one outage from paging a receiver twice (SPEC A25). Pure.
 *
 * A service that has failed everywhere is also down, and the first page already says so. Unlike an
 * inhibition, this holds an incident back only at a receiver that gets the other one. So a route that matches
 * just one of the kinds still gets its page.
 */
import { type EventKind, knownKind } from "../../../protocol/events/catalogue.ts"
import { type WallTime, wallTime } from "../../../protocol/units.ts"
import type { Group } from "./groups.ts"
import { type Incident, isMomentary } from "./incident.ts"
import type { Suppression } from "./suppression.ts"

type Kinds = Readonly<Partial<Record<EventKind, readonly EventKind[]>>>

/** The kinds whose page covers a kind. Of two that cover each other, the one that is due first is sent. */
const coveredBy: Kinds = {
  "node-down": ["voice-lost"],
  "service-down": ["service-failed", "service-lapsed"],
  "service-failed": ["service-down"],
  "service-lapsed": ["service-down", "voice-lost"],
  "service-unable": ["service-down", "service-failed"],
  "witness-unreachable": ["voice-lost"],
  // The status may show only the consequence of what these events report.
  "site-degraded": [
    "voice-lost",
    "service-failed",
    "service-stop-failed",
    "service-lapsed",
    "service-alone",
    "service-exposed",
    "check-failing",
    "fence-device-failed",
    "watchdog-missing",
    "watchdog-failed",
    "watchdog-not-fed",
  ],
}

/** These cover a kind only if it is a one-off or already over, and happened at about the same time. */
const pastCoveredBy: Kinds = {
  "site-restarted": ["site-silent"],
  "service-failed": ["node-down", "service-unable", "service-lapsed"],
  "service-lapsed": ["node-down", "service-unable", "service-failed"],
  "service-unable": ["node-down", "service-lapsed"],
}

export function kindsThatCover(kind: string): readonly EventKind[] {
  const known = knownKind(kind)
  return (known && coveredBy[known]) ?? []
}

const occasionMs = 60_000
/** The incidents of one outage end within this time of each other. */
const endsWithinMs = 15_000

export interface Receiving {
  /** The groups of the same receiver and escalation step. */
  readonly groups: readonly Group[]
  readonly incidents: ReadonlyMap<string, Incident>
  readonly isSuppressed: (incident: Incident) => boolean
  readonly now: WallTime
}

/** Why `incident` needs no page of its own at this receiver; `undefined` if it does. */
export function bySameOutage(incident: Incident, receiving: Receiving): Suppression | undefined {
  const { groups, incidents, isSuppressed, now } = receiving
  for (const group of groups)
    for (const [id, reported] of Object.entries(group.members)) {
      const other = incidents.get(id)
      if (other === undefined || reported === "explained" || !covers(other, incident, now)) continue
      const reason = `part of the same outage as ${id.slice(0, 8)}: ${other.title}`
      // Nobody acknowledges an incident that had no page, so the other's acknowledgement counts for it.
      if (reported !== "nothing" || (group.escalation > 0 && other.acknowledged)) {
        const isEnding = !isPast(incident) && other.phase === "clearing"
        return { reason, until: isEnding ? wallTime((other.endedAt ?? now) + endsWithinMs) : undefined }
      }
      // The other page is about to go out. This is decided again once it has.
      const isNews = other.phase === "open" || other.isBrief || other.isMissed
      const isComing = isNews && Math.abs(group.from - now) <= endsWithinMs && !isSuppressed(other)
      if (isComing && !covers(incident, other, now))
        return { reason, until: wallTime(Math.max(group.from, now) + 1_000) }
    }
  return undefined
}

function covers(other: Incident, incident: Incident, now: WallTime): boolean {
  const isIn = (table: Kinds): boolean => {
    const kind = knownKind(incident.kind)
    return kind !== undefined && table[kind]?.some((each) => each === other.kind) === true
  }
  if (other.phase === "resolved" || other.labels.site !== incident.labels.site) return false
  const areServices = [other, incident].every(({ subject }) => subject.startsWith("service "))
  if (areServices && other.subject !== incident.subject) return false
  // A warning may not wake anybody.
  if (incident.severity === "critical" && other.severity !== "critical" && !isPast(incident)) return false
  const hasJustEnded = other.phase === "clearing" && now < (other.endedAt ?? 0) + endsWithinMs
  if (isIn(coveredBy) && !other.isBrief && (other.phase === "open" || hasJustEnded)) return true
  if (isRestOfSilence(incident, other)) return true
  if (!isPast(incident) || !(isIn(coveredBy) || isIn(pastCoveredBy))) return false
  // A node that was cut off reports what happened to it when it returns.
  const times = [other.beginnings.at(-1), other.phase === "clearing" ? other.endedAt : undefined]
  return times.some(
    (at) => at !== undefined && Math.abs(at - (incident.beginnings.at(-1) ?? 0)) <= occasionMs,
  )
}

/** The nodes of a silent site return one by one, so its first post may lack a node that is about to join. */
function isRestOfSilence({ kind, phase, isBrief, beginnings }: Incident, other: Incident): boolean {
  if (knownKind(kind) !== "node-down" || knownKind(other.kind) !== "site-silent") return false
  return isBrief === true && phase === "clearing" && (beginnings.at(-1) ?? 0) <= (other.endedAt ?? 0)
}

/** A blackout and the nodes that have not returned from it are both news, so they share one notification. */
export function labelsToGroupBy({ labels }: Incident): Incident["labels"] {
  return isBlackout(labels) ? { ...labels, kind: "node-down" } : labels
}

export function isBlackout({ kind }: { readonly kind: string }): boolean {
  return knownKind(kind) === "site-restarted"
}

export function isPast(incident: Incident): boolean {
  return incident.phase === "clearing" || isMomentary(incident)
}
