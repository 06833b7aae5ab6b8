/** The witness's timeline, from its events. Pure. */
import { knownEntry } from "../../../protocol/events/catalogue.ts"
import { eventSentence } from "../../../protocol/events/display.ts"
import {
  type TimelineData,
  timelineData,
  type Wanted,
  wantedBy,
} from "../../portable/dashboard/timeline/data.ts"
import { type DescribedPast, witnessedIn } from "../../portable/dashboard/timeline/described.ts"
import { pastOfEvents } from "../../portable/dashboard/timeline/from-events.ts"
import { spanText } from "../../portable/dashboard/timeline/words.ts"
import { historyShown } from "../overview.ts"
import { bodyOf, type PageRequest } from "./body.ts"
import { type Described, openIncidentsIn } from "./described.ts"

const reported =
  "The lanes show what the sites last reported. A site that is away only briefly goes unnoticed."

export function timelinePage(described: Described, request: PageRequest, now: number): string {
  const page = { kind: "timeline", data: timelineOf(described, wantedBy(request.query, now)) } as const
  return bodyOf(request, { page, now, openIncidents: openIncidentsIn(described) })
}

export function timelineOf(described: DescribedPast, wanted: Wanted): TimelineData {
  const { from, until } = wanted
  const witnessed = witnessedIn(described)
  const inRange = described.events.filter(({ at_ms }) => at_ms >= from)
  const events = inRange
    .filter(({ kind }) => knownEntry(kind)?.history !== "omit")
    .toReversed()
    .map((event) => {
      const { at_ms: at, severity } = event
      return { at, severity, text: eventSentence(event) }
    })
    .toSorted((a, b) => a.at - b.at)
  const notes = [...cutOffNote(described, wanted), reported]
  const past = pastOfEvents(witnessed, { from, until })
  return timelineData(past, wanted, { seenBy: "witness", sites: witnessed.layout.sites, events, notes })
}

/** Events are read in the order of arrival, so an old one among them does not show that none is missing. */
function cutOffNote({ events }: DescribedPast, { from, until }: Wanted): readonly string[] {
  const first = events[historyShown - 1]
  if (first === undefined || first.at_ms < from) return []
  const reach = spanText(Math.max(until - first.at_ms, 0))
  return [
    `This page reads only the latest ${historyShown} events, which go back ${reach}. ` +
      "Anything earlier in this range is missing. The dashboard of a node goes further back.",
  ]
}
