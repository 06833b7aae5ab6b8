/** How the history and the timeline show an event. */
import { knownEntry } from "./catalogue.ts"

interface Shown {
  readonly kind: string
  readonly subject: string
  readonly detail: string
}

export function eventSentence({ kind, subject, detail }: Shown): string {
  const entry = knownEntry(kind)
  if (entry?.sentence !== undefined) return entry.sentence(subject, detail)
  // The subject of a link has the noun already: `a1-a2 link 1`.
  const noun = entry?.noun === "link" ? "" : `${entry?.noun} `
  const what = entry === undefined ? `${kind} ${subject}` : `${noun}${subject} ${entry.title}`
  return detail === "" ? what : `${what} (${detail})`
}
