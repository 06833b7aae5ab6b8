/**
 * Merges the histories of several nodes into one ordered list. Something that several nodes recorded, such
 * as a new membership, becomes one entry.
 */

import { endsOf, knownEntry } from "../../../protocol/events/catalogue.ts"
import type { WallTime } from "../../../protocol/units.ts"
import type { HistoryEntry } from "../../control/history/history.ts"
import { causesFirst, type Roles, rolesOf } from "./causes.ts"
import { isFromNode } from "./clocks.ts"
import type { Source } from "./gather.ts"
import { sentenceOf } from "./sentences.ts"

export interface HistoryLine {
  readonly at_ms: WallTime
  readonly text: string
  /** The name of a service, node, site, ticket or link. */
  readonly subject: string
  readonly severity: "info" | "warning" | "critical"
  /** The sources that recorded the entry. */
  readonly by: readonly string[]
}

/** Nodes record the same change up to a second apart, and clock offsets add to that. */
const sameWithinMs = 10_000

interface Candidate extends HistoryLine, Roles {
  /** The id and the kind of an event. */
  readonly id: string | undefined
  readonly kind: string | undefined
  /** Who noticed it: the node of an event, or else the source. */
  readonly origins: readonly string[]
}

/**
 * Ordered by time, and an effect never precedes its cause. With `service`, only its entries and new
 * memberships are kept.
 */
export function mergeHistories(sources: readonly Source[], service?: string): readonly HistoryLine[] {
  const repeated = new Set(sources.flatMap(({ entries }) => repeatedAfterStart(entries)))
  const candidates = sources
    .flatMap(({ name, entries }) => entries.flatMap((entry) => linesOf(name, entry, service)))
    .filter(({ id }) => id === undefined || !repeated.has(id))
  // A command is written when it ends, so it follows the effects that have its time.
  const isCommand = (line: Candidate): number => Number(line.subject === "")
  const all = withoutCopies(candidates).toSorted((a, b) => a.at_ms - b.at_ms || isCommand(b) - isCommand(a))
  const latest = new Map<string, number>()
  const merged: Candidate[] = []
  for (const line of all) {
    const index = latest.get(line.text) ?? -1
    const known = merged[index]
    // Only the node that received a command records it. An event that one node has twice happened twice,
    // but a state is also repeated by a restart.
    const isAgain =
      line.subject === "" ||
      (line.id !== undefined && known?.origins.some((origin) => line.origins.includes(origin)))
    const isNew = known === undefined || isAgain || line.at_ms - known.at_ms > sameWithinMs
    if (isNew || merged.slice(index + 1).some((between) => reverses(line, between)))
      latest.set(line.text, merged.push(line) - 1)
    else merged[index] = { ...withSourcesOf(known, line), origins: [...known.origins, ...line.origins] }
  }
  return causesFirst(merged).map(({ at_ms, text, subject, severity, by }) => ({
    at_ms,
    text,
    subject,
    severity,
    by: by.toSorted(),
  }))
}

/** Whether one node recorded both, and one event ends the condition that the other begins. */
function reverses(a: Candidate, b: Candidate): boolean {
  if (a.kind === undefined || b.kind === undefined || a.subject !== b.subject) return false
  const areOpposite = endsOf(a.kind).includes(b.kind) || endsOf(b.kind).includes(a.kind)
  return areOpposite && a.origins.some((origin) => b.origins.includes(origin))
}

function withSourcesOf(line: Candidate, copy: Candidate): Candidate {
  return { ...line, by: [...new Set([...line.by, ...copy.by])] }
}

/** What the witness heard from a node, or concluded from its report, only adds a source to that entry. */
function withoutCopies(all: readonly Candidate[]): readonly Candidate[] {
  const kept: Candidate[] = []
  const byId = new Map<string | undefined, number>()
  const isConcluded = ({ origins }: Candidate): boolean => origins.includes("witness")
  // The witness's events come last, and `takeover` says more than `service-started`.
  const rank = (line: Candidate): number =>
    isConcluded(line) ? (line.id?.startsWith("takeover") ? 1 : 2) : 0
  for (const line of all.toSorted((a, b) => rank(a) - rank(b))) {
    const index =
      (line.id === undefined ? undefined : byId.get(line.id)) ??
      (isConcluded(line) ? sameFact(line, kept) : -1)
    const original = kept[index]
    if (original === undefined) byId.set(line.id, kept.push(line) - 1)
    else kept[index] = withSourcesOf(original, line)
  }
  return kept
}

/** The index of the nearest line that says the same in other words, or -1. */
function sameFact(line: Candidate, others: readonly Candidate[]): number {
  const fact = line.is.findLast((name) => /^(run|node-down|node-up) /.test(name))
  if (fact === undefined) return -1
  const distance = ({ at_ms }: Candidate): number => Math.abs(at_ms - line.at_ms)
  const [nearest] = others
    .filter((each) => each.is.includes(fact) && distance(each) <= sameWithinMs)
    .filter((each) => !each.origins.includes("witness") || distance(each) === 0)
    .toSorted((a, b) => distance(a) - distance(b))
  return nearest === undefined ? -1 : others.indexOf(nearest)
}

/** A minute after its start, a healthy node sends at least this many reports together (SPEC A15). */
const reportsOfStartMin = 3

/** The ids of such reports, without those that end a condition in the list. */
function repeatedAfterStart(entries: readonly HistoryEntry[]): readonly string[] {
  const begun = new Set<string>()
  const alone: string[] = []
  const together = new Map<string, readonly string[]>()
  for (const entry of entries) {
    if (entry.kind !== "event") continue
    const { id, kind, subject } = entry.event
    begun.add(`${kind} ${subject}`)
    const known = knownEntry(kind)
    const isEnd = known?.effect === "ends" && known.ends.some((each) => begun.has(`${each} ${subject}`))
    if (isEnd || known?.history !== "omit-after-start") continue
    // The control process reports this one at a time of its own (SPEC GN2).
    if (kind === "saved-firewall-clean") alone.push(id)
    const moment = `${subject} ${entry.at_ms}`
    together.set(moment, [...(together.get(moment) ?? []), id])
  }
  return alone.concat(...[...together.values()].filter((ids) => ids.length >= reportsOfStartMin))
}

function linesOf(name: string, entry: HistoryEntry, service?: string): readonly Candidate[] {
  const sentence = sentenceOf(entry)
  if (sentence === undefined) return []
  const subject =
    entry.kind === "event" ? entry.event.subject : entry.kind === "change" ? entry.change.subject : ""
  const isMembership = entry.kind === "change" && entry.change.what === "view" && entry.change.to !== "none"
  if (service !== undefined && subject !== service && !isMembership) return []
  const severity = entry.kind === "event" ? entry.event.severity : "info"
  const id = entry.kind === "event" ? entry.event.id : undefined
  const kind = entry.kind === "event" ? entry.event.kind : undefined
  const origins = [id !== undefined && isFromNode(entry) ? `node ${id.split("-")[0]}` : name]
  return [
    {
      id,
      kind,
      origins,
      at_ms: entry.at_ms,
      text: sentence,
      subject,
      severity,
      by: [name],
      ...rolesOf(entry),
    },
  ]
}
