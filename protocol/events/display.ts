/** How the history and the timeline show an event. */
import { type CatalogueEntry, catalogue, knownEntry } from "./catalogue.ts"
import type { Tone } from "./entry.ts"

interface Shown {
  readonly kind: string
  readonly subject: string
  readonly detail: string
}

export interface LaneChange {
  readonly name: string
  readonly state: string
  readonly tone: Tone
}

export function eventSentence({ kind, subject, detail }: Shown): string {
  const entry = knownEntry(kind)
  if (entry?.sentence !== undefined) return entry.sentence(subject, detail)
  // The subject of a link has the noun already: `a1-a2 link 1`.
  const noun = entry?.noun === "link" ? "" : `${entry?.noun} `
  const what = entry === undefined ? `${kind} ${subject}` : `${noun}${subject} ${entry.title}`
  return detail === "" ? what : `${what} (${detail})`
}

/** The new state of the event's node, site, link or service. */
export function subjectLane({ kind, subject, detail }: Shown): LaneChange | undefined {
  const lane = knownEntry(kind)?.lane
  if (lane === undefined) return undefined
  const [label, state, tone] = lane
  return { name: `${label} ${subject}`, state: detail === "" ? state : `${state} ${detail}`, tone }
}

/** The lanes of the incidents that an event opens or ends. */
export function incidentLanes({ kind, subject }: Shown): readonly LaneChange[] {
  const entry = knownEntry(kind)
  const nameOf = ({ noun, title }: CatalogueEntry): string => `Incident: ${noun} ${subject} ${title}`
  if (entry?.effect === "opens") return [{ name: nameOf(entry), state: "open", tone: "bad" }]
  if (entry?.effect !== "ends") return []
  return entry.ends.map((each) => ({ name: nameOf(catalogue[each]), state: "ended", tone: "good" }))
}
