/** Selects what belongs to an incident: the episodes with its subject at its time, and their entries. */
import { endsOf } from "../../../protocol/events/catalogue.ts"
import { interruptions } from "../../../protocol/events/interruptions.ts"
import { namesIn } from "../../../protocol/released-texts.ts"
import { type Episode, episodesIn } from "../../../worker/portable/dashboard/timeline/episodes.ts"
import {
  type Layout,
  membersOf,
  type Past,
  siteOfNode,
} from "../../../worker/portable/dashboard/timeline/model.ts"
import type { HistoryLine } from "../history/merge.ts"
import type { ReportedIncident } from "./markdown.ts"

export interface Related {
  readonly episodes: readonly Episode[]
  /** Services whose state is not known for the beginning of the incident. */
  readonly unknown: readonly string[]
  readonly timeline: readonly HistoryLine[]
}

/** The witness calls a site silent minutes after its last post. */
export const leadMaxMs = 300_000
/** Any other incident begins within seconds of what it is about. */
const leadMs = 10_000
/** What begins this soon after the end of a fault is a part of the recovery. */
const recoveryMs = 5_000
/** Entries this close to an episode belong to it. */
const marginMs = 1_500

export function relatedTo(
  incident: ReportedIncident,
  {
    past,
    layout,
    lines,
  }: { readonly past: Past; readonly layout: Layout; readonly lines: readonly HistoryLine[] },
): Related {
  const { kind, subject, since_ms: since } = incident
  const from = since - (kind === "site-silent" ? leadMaxMs : leadMs)
  const until = incident.resolved_at_ms ?? past.until
  const sites = layout.sites.map(({ name }) => name)
  const own = kind === "wan-cut" ? sites : namesIn(subject)
  const overlapping = episodesIn(past).filter(
    (each) =>
      each.begin <= until &&
      each.end >= from &&
      !isAfterReturn(each, incident, past) &&
      !isAfterEnd(each, incident, past),
  )
  const isConcerned = (episode: Episode): boolean =>
    subjectsOf(episode, layout).some((name) => own.includes(name)) ||
    (kind === "mandate-moved" && changesSite(episode))
  // These incidents are about one move, and stay open for a while.
  const direct =
    kind === "takeover" || kind === "mandate-moved"
      ? overlapping
          .filter(
            (each) => isConcerned(each) && each.kind !== "split-brain" && each.begin <= since + marginMs,
          )
          .slice(-1)
      : overlapping.filter((each) => isConcerned(each) && !isPlanned(each, own))
  const away = direct.flatMap(({ absences }) => absences.map(({ service }) => service))
  const episodes = overlapping.filter(
    (each) => direct.includes(each) || (each.cause.kind === "split-brain" && away.includes(each.cause.name)),
  )
  const names = new Set([
    ...own,
    ...episodes.flatMap((episode) => [
      ...subjectsOf(episode, layout),
      ...episode.absences.flatMap(({ to, toSite }) => [to, toSite]),
      ...(changesSite(episode) ? layout.tickets : []),
    ]),
    ...own.map((name) => siteOfNode(layout, name)),
  ])
  const causes = episodes.flatMap(({ cause }) => ("command" in cause ? [cause.command.at] : []))
  const isDuring = (at: number, { begin, end, absences }: Episode): boolean =>
    at >= begin - marginMs && at <= (absences.length > 0 ? end : begin) + marginMs
  const isRelated = ({ at_ms: at, subject, text }: HistoryLine): boolean => {
    // A command has no subject, so its words count.
    const about = namesIn(subject || text)
    if (subject === "" && causes.includes(at)) return true
    if (at >= from && at <= until && about.some((name) => own.includes(name))) return true
    return about.some((name) => names.has(name)) && episodes.some((each) => isDuring(at, each))
  }
  return {
    episodes,
    unknown: past.lanes
      .filter(
        (lane) =>
          lane.kind === "service" && lane.spans.findLast((span) => span.from <= since)?.state === "unknown",
      )
      .map(({ name }) => name),
    timeline: lines.filter(isRelated),
  }
}

/** An incident stays open for a while after its node or site is back. What begins then has another cause. */
function isAfterReturn({ begin, cause }: Episode, { kind, subject }: ReportedIncident, past: Past): boolean {
  const laneKind = { "node-down": "node", "site-silent": "site" }[kind]
  const lane = past.lanes.find((each) => each.kind === laneKind && namesIn(subject).includes(each.name))
  if (lane === undefined || ("name" in cause && cause.name === lane.name)) return false
  return lane.spans.some(({ state, from, to }) => state === "up" && from <= begin && to > begin + leadMs)
}

/** Whether the latest occurrence of the incident's fault had ended when the episode began. */
function isAfterEnd({ begin }: Episode, { kind, subject, since_ms }: ReportedIncident, past: Past): boolean {
  const isOwn = (name: string): boolean => subject === name || subject.endsWith(` ${name}`)
  const events = past.events.filter((each) => isOwn(each.subject) && each.at <= begin + recoveryMs)
  const last = events.findLast((each) => each.kind === kind && each.at >= since_ms - leadMaxMs)
  const opened = last?.at ?? since_ms
  const runs = past.lanes
    .filter((lane) => interruptions.includes(kind) && lane.kind === "service" && isOwn(lane.name))
    .flatMap(({ spans }) => spans.filter(({ state }) => state === "up").map(({ from }) => from))
  const ends = events.filter((each) => endsOf(kind).includes(each.kind)).map(({ at }) => at)
  return [...ends, ...runs].some((at) => at >= opened && at + recoveryMs < begin)
}

/** A switchover or stop is not the effect of a fault, unless the incident is about that shutdown. */
function isPlanned({ cause }: Episode, own: readonly string[]): boolean {
  if (cause.kind === "shutdown") return !own.includes(cause.name)
  return cause.kind === "command" || cause.kind === "placement"
}

function subjectsOf({ cause, absences }: Episode, layout: Layout): readonly string[] {
  return [
    ...("name" in cause ? membersOf(cause) : []),
    ...absences.flatMap(({ service, from }) =>
      [service, from, siteOfNode(layout, from)].flatMap((name) => name ?? []),
    ),
  ]
}

function changesSite({ absences, cause }: Episode): boolean {
  return cause.kind === "lease" || absences.some((each) => each.changesSite)
}
