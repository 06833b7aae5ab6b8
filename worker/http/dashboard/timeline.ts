/** The witness's timeline, from its events. Pure. */
import { knownEntry } from "../../../protocol/events/catalogue.ts"
import { eventSentence, incidentLanes, subjectLane } from "../../../protocol/events/display.ts"
import type { Described } from "../../cluster/dashboard/described.ts"
import { overviewOf } from "../../cluster/dashboard/overview.ts"
import { lanesOf } from "../../dashboard/lanes.ts"
import type { TimelineEntry } from "../../dashboard/overview.ts"
import type { Page } from "../../dashboard/pages/index.ts"

const spans: Readonly<Record<string, number>> = { "1h": 3_600_000, "24h": 86_400_000, "7d": 604_800_000 }

/** A removed service keeps its events, but has no lanes, because no event would ever end them. */
export function timelineOf(described: Described, since: string, until: number): Page & { kind: "timeline" } {
  const from = until - (spans[since] ?? 86_400_000)
  const { services } = overviewOf(described, until)
  const past = described.events
    .filter(({ at_ms }) => at_ms >= from)
    .flatMap((event): readonly TimelineEntry[] => {
      const entry = { at: event.at_ms, text: eventSentence(event), severity: event.severity }
      const isService = knownEntry(event.kind)?.noun === "service"
      if (isService && !services.some(({ name }) => name === event.subject)) return [entry]
      const incidents = incidentLanes(event).map((lane) => silent(event.at_ms, lane))
      return [{ ...entry, lane: subjectLane(event) }, ...incidents]
    })
    .toSorted((a, b) => a.at - b.at)
  // Neither an operator's stop nor the loss of a site has an event for the service.
  const running = lanesOf(past, until).filter(({ spans }) => spans.at(-1)?.tone === "good")
  const present = services
    .filter(
      ({ name, state }) => state !== "running" && running.some((each) => each.name === `Service ${name}`),
    )
    .map(({ name, state }) => silent(until, { name: `Service ${name}`, state, tone: "between" }))
  return { kind: "timeline", data: { from, until, happenings: [...past, ...present], gaps: [] } }
}

/** An entry that only changes a lane. */
function silent(at: number, lane: TimelineEntry["lane"]): TimelineEntry {
  return { at, text: "", severity: "info", lane }
}
