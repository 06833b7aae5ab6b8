/**
 * Merges the histories of several nodes into one ordered list. Something that several nodes recorded, such
 * as a new membership, becomes one entry.
 */

import { knownEntry } from "../../../protocol/events/catalogue.ts"
import type { WallTime } from "../../../protocol/units.ts"
import type { HistoryEntry } from "../../host/control/history/history.ts"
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

/**
 * Entries of one node keep their order. Others are ordered by the nodes' clocks. With `service`, only its
 * entries and new memberships are kept.
 */
export function mergeHistories(sources: readonly Source[], service?: string): readonly HistoryLine[] {
  const repeated = new Set(sources.flatMap(({ entries }) => repeatedAfterStart(entries)))
  const all = sources
    .flatMap(({ name, entries }) => entries.flatMap((entry) => linesOf(name, entry, service)))
    .filter(({ key }) => !repeated.has(key))
    .toSorted((a, b) => a.at_ms - b.at_ms)
  const latest = new Map<string, { line: HistoryLine; index: number }>()
  const merged: HistoryLine[] = []
  for (const { key, ...line } of all) {
    const known = latest.get(key)
    if (known !== undefined && line.at_ms - known.line.at_ms <= sameWithinMs) {
      const by = [...new Set([...known.line.by, ...line.by])].toSorted()
      known.line = { ...known.line, by }
      merged[known.index] = known.line
      continue
    }
    latest.set(key, { line, index: merged.length })
    merged.push(line)
  }
  return merged
}

/** A minute after its start, a healthy node sends at least this many reports together (SPEC A15). */
const reportsOfStartMin = 3

/** The ids of such reports, without those that end a condition in the list. */
function repeatedAfterStart(entries: readonly HistoryEntry[]): readonly string[] {
  const begun = new Set<string>()
  const together = new Map<string, readonly string[]>()
  for (const entry of entries) {
    if (entry.kind !== "event") continue
    const { id, kind, subject } = entry.event
    begun.add(`${kind} ${subject}`)
    const known = knownEntry(kind)
    const isEnd = known?.effect === "ends" && known.ends.some((each) => begun.has(`${each} ${subject}`))
    if (isEnd || known?.history !== "omit-after-start") continue
    const moment = `${subject} ${entry.at_ms}`
    together.set(moment, [...(together.get(moment) ?? []), id])
  }
  return [...together.values()].filter((ids) => ids.length >= reportsOfStartMin).flat()
}

function linesOf(
  name: string,
  entry: HistoryEntry,
  service?: string,
): readonly (HistoryLine & { readonly key: string })[] {
  const sentence = sentenceOf(entry)
  if (sentence === undefined) return []
  const subject =
    entry.kind === "event" ? entry.event.subject : entry.kind === "change" ? entry.change.subject : ""
  const isMembership = entry.kind === "change" && entry.change.what === "view" && entry.change.to !== "none"
  if (service !== undefined && subject !== service && !isMembership) return []
  const severity = entry.kind === "event" ? entry.event.severity : "info"
  const key = entry.kind === "event" ? entry.event.id : sentence
  return [{ key, at_ms: entry.at_ms, text: sentence, subject, severity, by: [name] }]
}
