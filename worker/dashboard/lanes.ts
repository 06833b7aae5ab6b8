/** The lanes of the timeline: the state of each subject over time. */
import type { TimelineEntry, Tone } from "./overview.ts"

export interface Span {
  readonly from: number
  readonly to: number
  readonly state: string
  readonly tone: Tone
}

export interface Lane {
  readonly name: string
  readonly spans: readonly Span[]
}

/** Entries must be sorted by time. A lane starts at its first entry, because nothing earlier is known. */
export function lanesOf(timeline: readonly TimelineEntry[], until: number): readonly Lane[] {
  const lanes = new Map<string, Span[]>()
  for (const { at, lane } of timeline) {
    if (lane === undefined) continue
    // Ignore the end of an incident that never opened.
    if (lane.state === "ended" && !lanes.has(lane.name)) continue
    const spans = lanes.get(lane.name) ?? []
    lanes.set(lane.name, spans)
    const last = spans.at(-1)
    if (last?.state === lane.state) continue
    if (last !== undefined) spans.splice(-1, 1, { ...last, to: at })
    spans.push({ from: at, to: until, state: lane.state, tone: lane.tone })
  }
  return [...lanes].map(([name, spans]) => ({ name, spans })).toSorted((a, b) => (a.name < b.name ? -1 : 1))
}

export function stateAt({ spans }: Lane, at: number): Span | undefined {
  return spans.findLast(({ from }) => from <= at)
}
