/**
 * Pairs of a cause and its effect that different machines record. Their clocks are aligned only to half a
 * second, and these entries are often a few ms apart.
 */

import { ownerIn, recordedCommand } from "../../../protocol/released-texts.ts"
import type { HistoryEntry } from "../../control/history/history.ts"

export interface Roles {
  /** Names for what the entry brings about. */
  readonly causes: readonly string[]
  /** Names for what it is. */
  readonly is: readonly string[]
}

export function rolesOf(entry: HistoryEntry): Roles {
  if (entry.kind === "command") return { causes: effectsOfCommand(entry.command.what), is: [] }
  if (entry.kind === "change") {
    const { what, subject, to, more } = entry.change
    if (what !== "service") return { causes: [], is: [] }
    const owner = more.OWNER ?? ""
    if (to === "running") return { causes: [], is: [`start ${subject} ${owner}`, `run ${subject} ${owner}`] }
    if (to === "starting") return { causes: [`run ${subject} ${owner}`], is: [`start ${subject} ${owner}`] }
    if (to !== "stopping") return { causes: [], is: [] }
    return { causes: [`assign ${subject}`], is: [`stop ${subject}`, `leave ${owner}`] }
  }
  const { kind, subject, detail } = entry.event
  if (kind === "service-assigned")
    return {
      causes: [`start ${subject} ${detail}`],
      is: [`assign ${subject}`, `assign ${subject} ${detail}`],
    }
  if (kind === "service-started" || kind === "takeover")
    return { causes: [], is: [`run ${subject} ${ownerIn(detail)}`] }
  if (kind === "service-failed") return { causes: [`stop ${subject}`, `assign ${subject}`], is: [] }
  if (kind === "mandate-released")
    return { causes: [`gain ${ticketOf(subject)}`], is: [`release ${ticketOf(subject)}`] }
  if (kind === "mandate-gained") return { causes: [], is: [`gain ${ticketOf(subject)}`] }
  return { causes: [], is: [kind, `${kind} ${subject}`] }
}

function ticketOf(subject: string): string {
  return subject.split("/")[0] ?? ""
}

function effectsOfCommand(what: string): readonly string[] {
  const { kind, subject, target } = recordedCommand(what)
  const effects: Readonly<Record<string, readonly string[]>> = {
    "service-move": [`stop ${subject}`, `assign ${subject} ${target}`],
    "service-stop": [`stop ${subject}`],
    "service-restart": [`stop ${subject}`],
    "service-start": [`assign ${subject}`],
    "node-standby": [`leave ${subject}`],
    "ticket-move": [`release ${subject}`, `gain ${subject}`],
    "fence-confirm": [`fence-confirmed ${subject}`],
    configure: ["configuration-active"],
  }
  return effects[kind] ?? []
}

interface Placed extends Roles {
  readonly at_ms: number
  readonly by: readonly string[]
}

/** In ms: what is left of a clock offset after the alignment, and the delay of a status. */
const errorMax = 700

/**
 * Moves an effect behind its cause if another machine recorded the cause slightly later. The entries that
 * its own machine recorded after it follow, so that their order is kept.
 */
export function causesFirst<Line extends Placed>(sorted: readonly Line[]): readonly Line[] {
  const lines = [...sorted]
  // A cause explains one effect of each name, so a second move cannot claim the effects of the first.
  const open = new Set<string>()
  const moved = new Map<Line, number>()
  for (let index = 0; index < lines.length;) {
    const line = lines[index] as Line
    const wanted = line.is.filter((name) => !open.has(name))
    const cause = (moved.get(line) ?? 0) < movesMax ? laterCause(lines, index, wanted) : undefined
    if (cause === undefined) {
      for (const name of line.is) open.delete(name)
      for (const name of line.causes) open.add(name)
      index += 1
      continue
    }
    // The cause takes along what its own machine recorded before it.
    const between = lines.slice(index, cause + 1)
    const isEarlier = (each: Line): boolean => each.by[0] === lines[cause]?.by[0]
    const at_ms = lines[cause]?.at_ms ?? 0
    const later = between.filter((each) => !isEarlier(each))
    const delayed = later.map((each) => ({ ...each, at_ms }))
    for (const [place, each] of delayed.entries()) moved.set(each, (moved.get(later[place] as Line) ?? 0) + 1)
    lines.splice(index, between.length, ...between.filter(isEarlier), ...delayed)
  }
  return lines
}

/** Ends the search if entries contradict each other. */
const movesMax = 4

function laterCause(lines: readonly Placed[], index: number, wanted: readonly string[]): number | undefined {
  const { at_ms = 0, by = [] } = lines[index] ?? {}
  for (
    let next = index + 1;
    wanted.length > 0 && (lines[next]?.at_ms ?? Infinity) <= at_ms + errorMax;
    next += 1
  ) {
    const { causes = [], by: others = [] } = lines[next] ?? {}
    if (others[0] !== by[0] && causes.some((name) => wanted.includes(name))) return next
  }
  return undefined
}
