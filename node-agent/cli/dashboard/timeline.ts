/** The history of a cluster as the timeline shows it. */
import { incidentLanes } from "../../../protocol/events/display.ts"
import type { TimelineEntry, Tone } from "../../../worker/dashboard/overview.ts"
import type { Transition } from "../../host/control/transitions.ts"
import type { Source } from "../history/gather.ts"
import { mergeHistories } from "../history/merge.ts"

/** Lanes show this node's view. The text entries come from all nodes. */
export function timelineOf(own: string, sources: readonly Source[]): readonly TimelineEntry[] {
  const lanes = sources
    .filter(({ name }) => name === own)
    .flatMap(({ entries }) =>
      entries.flatMap((entry): TimelineEntry[] =>
        entry.kind === "change"
          ? [{ at: entry.at_ms, text: "", severity: "info", lane: laneOf(entry.change) }]
          : [],
      ),
    )
  const incidents = sources.flatMap(({ entries }) =>
    entries.flatMap((entry) =>
      entry.kind === "event"
        ? incidentLanes(entry.event).map(
            (lane): TimelineEntry => ({ at: entry.at_ms, text: "", severity: "info", lane }),
          )
        : [],
    ),
  )
  const history = mergeHistories(sources).map(
    ({ at_ms, text, severity }): TimelineEntry => ({ at: at_ms, text, severity }),
  )
  return [...lanes, ...incidents, ...history].toSorted((a, b) => a.at - b.at)
}

function laneOf({ what, subject, to, more }: Transition): TimelineEntry["lane"] {
  switch (what) {
    case "view":
      return {
        name: `Members of ${subject}`,
        state: more.MEMBERS || "none",
        tone: to === "none" ? "bad" : "good",
      }
    case "voice":
      return { name: `Quorum of ${subject}`, state: to, tone: to === "held" ? "good" : "bad" }
    case "mandate": {
      const epoch = more.EPOCH === undefined ? "" : `, epoch ${more.EPOCH}`
      return {
        name: `Ticket ${subject} here`,
        state: `${to}${epoch}`,
        tone: to === "held" ? "good" : "between",
      }
    }
    case "peer":
      return { name: `Node ${subject}`, state: to, tone: toneOf(to, "alive", "down") }
    case "link":
      return { name: `Link to ${subject}`, state: to, tone: toneOf(to, "up", "down") }
    case "service": {
      const owner = more.OWNER ? ` on ${more.OWNER}, epoch ${more.EPOCH}` : ""
      return { name: `Service ${subject}`, state: `${to}${owner}`, tone: toneOf(to, "running", "blocked") }
    }
  }
}

function toneOf(state: string, good: string, bad: string): Tone {
  return state === good ? "good" : state === bad || state === "failed" ? "bad" : "between"
}
