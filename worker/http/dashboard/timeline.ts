/** The witness's timeline, from its events. Pure. */
import { knownEntry } from "../../../protocol/events/catalogue.ts"
import { eventSentence } from "../../../protocol/events/display.ts"
import { historyShown } from "../../cluster/overview.ts"
import { type TimelineData, timelineData, type Wanted } from "../../dashboard/timeline/data.ts"
import { type DescribedPast, witnessedIn } from "../../dashboard/timeline/described.ts"
import { pastOfEvents } from "../../dashboard/timeline/from-events.ts"

const reported =
  "The lanes show what the sites last reported. A site that is away only briefly goes unnoticed."

export function timelineOf(described: DescribedPast, wanted: Wanted): TimelineData {
  const { from, until } = wanted
  const witnessed = witnessedIn(described)
  const inRange = described.events.filter(({ at_ms }) => at_ms >= from)
  const events = inRange
    .filter(({ kind }) => knownEntry(kind)?.history !== "omit")
    .toReversed()
    .map((event) => ({ at: event.at_ms, text: eventSentence(event), severity: event.severity }))
    .toSorted((a, b) => a.at - b.at)
  const notes =
    inRange.length < historyShown
      ? [reported]
      : [
          reported,
          `This page reads the latest ${historyShown} events. The dashboard of a node goes further back.`,
        ]
  const past = pastOfEvents(witnessed, { from, until })
  return timelineData(past, wanted, { seenBy: "witness", sites: witnessed.layout.sites, events, notes })
}
