/**
 * Events that wait in the cluster's record, because the budget is short or the alert tables fail (SPEC A20,
 * A22). The record is one row, whereas an event with its incident writes about ten. Pure.
 */
import { entryOfKind } from "../../../protocol/events/catalogue.ts"
import {
  bounded,
  isCritical,
  isHistory,
  queuedEventsMax,
  withoutRepeats,
} from "../../../protocol/events/queue.ts"
import { type WallTime, wallTime } from "../../../protocol/units.ts"
import { isFlapping } from "../../portable/alerts/flapping.ts"
import { type Incident, type PlacedEvent, symptomOf } from "../../portable/alerts/incident.ts"
import { subjectOf } from "../../portable/alerts/new-incident.ts"
import type { BudgetShedding } from "./budget.ts"

export interface Backlog {
  readonly events: readonly PlacedEvent[]
  readonly dueAt: WallTime
  /** The last write to the alert tables failed. Each post tries again. */
  readonly hasFailed?: true
}

export interface Triage {
  /** The events to store now. */
  readonly events: readonly PlacedEvent[]
  readonly backlog: Backlog | undefined
}

interface BacklogInput {
  readonly shedding: BudgetShedding | undefined
  readonly incidents: readonly Incident[]
  readonly now: WallTime
}

const waitMs = { history: 300_000, reserve: 3_600_000, failure: 60_000 } as const
/** With more critical incidents than this, no further page is worth a part of the reserve. */
const incidentsOnReserveMax = 100

/** The backlog is stored as a whole, so that events stay in order. An unchanged one stays the same object. */
export function triage(
  backlog: Backlog | undefined,
  arrived: readonly PlacedEvent[],
  situation: BacklogInput,
): Triage {
  const { shedding, now } = situation
  const waiting = backlog?.events ?? []
  if (shedding === undefined) return { events: [...waiting, ...arrived], backlog: undefined }
  const fresh = arrived.filter((event) => !isHistory(event) && !waiting.some(({ id }) => id === event.id))
  const all = withoutRepeats([...waiting, ...fresh])
  const events = shedding === "reserve" ? bounded(all) : all
  const dueAt = wallTime(Math.min(backlog?.dueAt ?? Infinity, now + waitMs[shedding]))
  const isDue = dueAt <= now || backlog?.hasFailed === true || events.length > queuedEventsMax
  if (isDue || fresh.some((event) => isUrgent(event, situation))) return { events, backlog: undefined }
  const isSame = fresh.length === 0 && (backlog === undefined || backlog.dueAt === dueAt)
  return { events: [], backlog: isSame ? backlog : { events, dueAt } }
}

/** The backlog after `events` could not be stored. */
export function afterFailure(
  backlog: Backlog | undefined,
  events: readonly PlacedEvent[],
  now: WallTime,
): Backlog {
  if (backlog?.hasFailed && events.length === 0 && backlog.dueAt > now) return backlog
  const all = bounded([...(backlog?.events ?? []), ...events])
  return { events: all, dueAt: wallTime(now + waitMs.failure), hasFailed: true }
}

/** Whether the event opens or ends an incident that is not flapping, or would page again. */
function isUrgent(event: PlacedEvent, { shedding, incidents, now }: BacklogInput): boolean {
  const entry = entryOfKind(event.kind, event.severity)
  const isEnd = entry.effect === "ends"
  return (isEnd ? entry.ends : [event.kind]).some((kind) => {
    const symptom = symptomOf(kind, subjectOf(entryOfKind(kind, event.severity), { event, cluster: "" }))
    const known = incidents.find((each) => symptomOf(each.kind, each.subject) === symptom)
    const pages = isCritical({ ...event, kind })
    const isAffordable =
      pages && incidents.filter(({ severity }) => severity === "critical").length < incidentsOnReserveMax
    if (shedding === "reserve" && !isAffordable) return false
    if (known === undefined) return !isEnd
    const hasRecovered =
      known.phase === "resolved" || (known.phase === "clearing" && (known.recoveredAt ?? Infinity) <= now)
    if (pages && !isEnd && hasRecovered) return true
    const isPresent = known.phase === "pending" || known.phase === "open"
    return isPresent === isEnd && !isFlapping(known, now)
  })
}
