/** The data of the timeline page: only what is drawn, so that the page stays small. */
import { type Episode, episodesIn } from "./episodes.ts"
import type { Lane, Layout, Past } from "./model.ts"
import { headlineOf } from "./words.ts"

/** By the value of the `since` parameter. */
export const ranges = {
  "1h": { ms: 3_600_000, label: "1 hour", period: "the last hour" },
  "24h": { ms: 86_400_000, label: "1 day", period: "24 hours" },
  "7d": { ms: 604_800_000, label: "7 days", period: "7 days" },
} as const

export interface Wanted {
  readonly since: keyof typeof ranges
  readonly from: number
  readonly until: number
  /** The episode nearest to this time is shown. */
  readonly at: number | undefined
  readonly showsEvents: boolean
}

/** Unknown values of the query's parameters give the defaults. */
export function wantedBy(query: Readonly<Record<string, string>>, until: number): Wanted {
  const since = query.since === "1h" || query.since === "7d" ? query.since : "24h"
  const at = /^\d{1,15}$/.test(query.at ?? "") ? Number(query.at) : undefined
  return { since, from: until - ranges[since].ms, until, at, showsEvents: query.events === "all" }
}

export interface ListedEvent {
  readonly at: number
  readonly text: string
  readonly severity: "info" | "warning" | "critical"
}

export interface TimelineData extends Pick<Wanted, "since" | "from" | "until"> {
  /** Only nodes measure the steps of a failover. */
  readonly seenBy: "node" | "witness"
  readonly sites: Layout["sites"]
  readonly headline: { readonly title: string; readonly summary: string }
  readonly lanes: readonly Lane[]
  /** The latest ones, oldest first, and the number of those before them. */
  readonly episodes: readonly Episode[]
  readonly earlier: number
  /** An index of `episodes`. */
  readonly chosen: number | undefined
  readonly eventCount: number
  /** The latest ones, if they were asked for. */
  readonly events: readonly ListedEvent[] | undefined
  /** What is missing or was corrected. */
  readonly notes: readonly string[]
}

const episodesMax = 40
const eventsMax = 500
/** In ms. A link gets a lane only if it was down for this long, because a new ring probes its links first. */
const troubleMin = 2_000
/** In ms. The state is also unknown for a moment within a failover. */
const blindMax = 30_000

export function timelineData(
  past: Past,
  { since, at, showsEvents }: Wanted,
  {
    events,
    ...rest
  }: Pick<TimelineData, "seenBy" | "sites" | "notes"> & { readonly events: readonly ListedEvent[] },
): TimelineData {
  const all = episodesIn(past)
  const episodes = all.slice(-episodesMax)
  const lanes = past.lanes.filter(
    ({ kind, spans }) =>
      (kind !== "link" && kind !== "site") ||
      spans.some(({ state, from, to }) => state === "down" && to - from >= troubleMin),
  )
  // A cluster that is younger than the range fills the axis with what is known.
  const known = lanes.flatMap(({ kind, spans }) =>
    kind === "vote" ? [] : (spans.find(({ state }) => state !== "unknown")?.from ?? []),
  )
  const first = Math.min(past.until, ...known)
  const from = Math.max(past.from, Math.min(first, past.until - 60_000))
  const isComplete = lanes.every(
    ({ kind, spans }) =>
      kind !== "service" ||
      spans.every((span) => span.state !== "unknown" || span.to - Math.max(span.from, first) < blindMax),
  )
  const period = from > past.from ? `the ${recordedText(past.until - from)} on record` : ranges[since].period
  return {
    ...rest,
    since,
    from,
    until: past.until,
    lanes,
    episodes,
    earlier: all.length - episodes.length,
    headline: headlineOf(all, period, isComplete),
    chosen: chosenOf(episodes, at),
    eventCount: events.length,
    events: showsEvents ? events.slice(-eventsMax) : undefined,
  }
}

function recordedText(ms: number): string {
  const minutes = Math.round(ms / 60_000)
  if (minutes < 120) return minutes === 1 ? "minute" : `${minutes} minutes`
  return minutes < 2_880 ? `${Math.round(minutes / 60)} hours` : `${Math.round(minutes / 1_440)} days`
}

/** By default the latest split brain, failover or outage, or else the latest episode. */
function chosenOf(episodes: readonly Episode[], at: number | undefined): number | undefined {
  if (episodes.length === 0) return undefined
  if (at !== undefined) {
    const distances = episodes.map(({ begin }) => Math.abs(begin - at))
    return distances.indexOf(Math.min(...distances))
  }
  const fault = episodes.findLastIndex(({ kind }) => ["split-brain", "failover", "outage"].includes(kind))
  return fault < 0 ? episodes.length - 1 : fault
}

/** The link to the page with these choices. */
export function linkTo({ since }: Pick<Wanted, "since">, choice: Episode | "events"): string {
  return choice === "events"
    ? `?since=${since}&events=all#events`
    : `?since=${since}&at=${choice.begin}#episode`
}
