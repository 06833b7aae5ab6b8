/**
 * What happened, as an operator would tell it: one episode for each cause, with the services that it
 * interrupted. The timeline of both dashboards and `quorumbeat report` are made from this.
 */
import { type Absence, absencesIn, type Cause } from "./absences.ts"
import { type Lane, membersOf, type Past, type Span } from "./model.ts"

export interface Episode {
  /** `node`, `wan` and `site` are troubles that are not known to have interrupted a service. */
  readonly kind: "failover" | "switchover" | "outage" | "stop" | "split-brain" | "node" | "wan" | "site"
  readonly begin: number
  readonly end: number
  readonly isOver: boolean
  readonly cause: Cause
  readonly absences: readonly Absence[]
  readonly hadVote: boolean
  /** Whether all services are known to have kept their state meanwhile. */
  readonly wasHarmless: boolean
}

/** In ms. Services that stop this close together for the same reason are one episode. */
const togetherMs = 5_000
/** In ms. A shorter trouble is the moment in which the members disagree about a new ring. */
const troubleMin = 1_000

/** Oldest first. */
export function episodesIn(past: Past): readonly Episode[] {
  const groups: [Absence, ...Absence[]][] = []
  for (const absence of absencesIn(past)) {
    const group = groups.findLast((each) => belongsTo(each, absence))
    if (group === undefined) groups.push([absence])
    else group.push(absence)
  }
  const interruptions = groups.map((group) => interruptionOf(group, past))
  const troubles = past.lanes.flatMap((lane) => troublesOf(lane, past))
  const isTold = ({ cause, begin, end }: Episode): boolean =>
    interruptions.some(
      (each) =>
        "name" in each.cause &&
        "name" in cause &&
        membersOf(cause).includes(each.cause.name) &&
        each.cause.kind !== "lease" &&
        each.begin <= end &&
        each.end + togetherMs >= begin,
    )
  return [...interruptions, ...splitBrainsIn(past), ...troubles.filter((each) => !isTold(each))].toSorted(
    (a, b) => a.begin - b.begin,
  )
}

function belongsTo(group: readonly [Absence, ...Absence[]], { service, begin, cause }: Absence): boolean {
  return (
    begin - group[0].begin <= togetherMs &&
    JSON.stringify(group[0].cause) === JSON.stringify(cause) &&
    group.every((each) => each.service !== service)
  )
}

function interruptionOf(absences: readonly [Absence, ...Absence[]], past: Past): Episode {
  const [{ cause, begin }] = absences
  const end = Math.max(...absences.map((each) => each.end))
  const isOver = absences.every(({ to }) => to !== undefined)
  const hasMoved = absences.some(({ from, to }) => from !== undefined && from !== to)
  const isPlanned = ["command", "shutdown", "placement"].includes(cause.kind)
  const isStop = absences.every(({ wasStopped }) => wasStopped) && (isPlanned || cause.kind === "unknown")
  const isMove = isPlanned || (cause.kind === "unknown" && hasMoved)
  const isFailover = isOver && hasMoved && cause.kind !== "failed-move"
  const kind = isStop ? "stop" : isOver && isMove ? "switchover" : isFailover ? "failover" : "outage"
  return { kind, begin, end, isOver, cause, absences, hadVote: hadVote(begin, end, past), wasHarmless: false }
}

function troublesOf({ kind, spans, ...named }: Lane, past: Past): readonly Episode[] {
  if (kind !== "node" && kind !== "wan" && kind !== "site") return []
  return spans.flatMap(({ state, from: begin, to: end }, index): Episode[] => {
    const isNew = spans[index - 1]?.state === "up" || (begin === past.from && end === past.until)
    const isOver = end < past.until
    if (state !== "down" || !isNew || (isOver && end - begin < troubleMin)) return []
    const isPlanned = past.events.some(
      (each) =>
        each.kind === "node-down" &&
        each.subject === named.name &&
        each.severity === "info" &&
        Math.abs(each.at - begin) < togetherMs,
    )
    const cause = { kind: kind === "node" ? (isPlanned ? "shutdown" : "node") : "site", ...named } as const
    const wasHarmless = past.lanes.every(
      (lane) =>
        lane.kind !== "service" ||
        during(lane, begin, end).every((span, _, all) => all.length === 1 && span.state !== "unknown"),
    )
    return [
      { kind, begin, end, isOver, cause, absences: [], hadVote: hadVote(begin, end, past), wasHarmless },
    ]
  })
}

/** Each begins when it was found, because the records do not tell how long both copies had been active. */
function splitBrainsIn({ events, from, until }: Past): readonly Episode[] {
  const found: Episode[] = []
  const ends = new Map<string, number>()
  for (const { kind, subject: name, at: begin, detail } of events) {
    // Several nodes and the witness can report the same one.
    if (kind !== "dual-active" || begin <= (ends.get(name) ?? Number.NEGATIVE_INFINITY)) continue
    const ended = events.find(
      (each) => each.kind === "dual-active-ended" && each.subject === name && each.at >= begin,
    )
    const end = ended?.at ?? until
    ends.set(name, Math.max(end, begin + togetherMs))
    found.push({
      kind: "split-brain",
      cause: { kind: "split-brain", name, detail },
      begin,
      end,
      isOver: ended !== undefined,
      absences: [],
      hadVote: false,
      wasHarmless: false,
    })
  }
  return found.filter(({ end }) => end >= from)
}

function during({ spans }: Lane, begin: number, end: number): readonly Span[] {
  return spans.filter(({ from, to }) => from < end && to > begin)
}

function hadVote(begin: number, end: number, { lanes }: Past): boolean {
  return lanes.some(
    (lane) => lane.kind === "vote" && during(lane, begin, end).some(({ state }) => state === "up"),
  )
}
