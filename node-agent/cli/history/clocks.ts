/**
 * Puts the histories of several machines on the clock of the first. Members record a new membership or a
 * started service at nearly the same moment, so each such entry measures the offset between two clocks at
 * that time. An entry is corrected by the nearest measurement.
 */
import { wallTime } from "../../../protocol/units.ts"
import { spanText } from "../../../worker/portable/dashboard/timeline/words.ts"
import type { HistoryEntry } from "../../control/history/history.ts"
import type { Source } from "./gather.ts"

/** In ms. A node records what another one did up to 200 ms late, so a smaller offset proves nothing. */
const offsetMin = 500
/** In ms. A post may take this long to arrive, so a witness that seems to be ahead by less is not. */
const witnessAheadMin = 5_000
/** In ms. A node that stalls records late, which distorts all measurements within about this time. */
const stallMax = 3_000
/** This many further measurements in a row confirm a small offset. */
const confirmations = 3

interface Offset {
  /** By the clock that is corrected. */
  readonly at: number
  readonly ahead: number
}

export function alignClocks(all: readonly Source[]): {
  readonly sources: readonly Source[]
  readonly clocks: readonly string[]
} {
  const known = new Map<string, number>()
  const clocks: string[] = []
  const sources = all.map(({ name, entries, ahead }): Source => {
    const measured = [...landmarks(entries)].flatMap(([key, at]): Offset[] => {
      // Two nodes may record different rings with one sequence number, so they compare only whole ring ids.
      const there = name !== "witness" && key.startsWith("member ") ? undefined : known.get(key)
      return there === undefined ? [] : [{ at, ahead: at - there }]
    })
    const offsets = measured.filter((offset) => isConfirmed(offset, measured, ahead))
    const last = entries.at(-1)?.at_ms ?? 0
    if (ahead !== undefined && offsets.length === 0) offsets.push({ at: last, ahead })
    const aheadMin = name === "witness" ? witnessAheadMin : offsetMin
    const shiftOf = (entry: HistoryEntry): number => {
      // The witness keeps the time of the node that reported an event.
      if (name === "witness" && isFromNode(entry)) return 0
      const offset = nearest(offsets, entry.at_ms)
      return offset >= aheadMin || offset <= -offsetMin ? offset : 0
    }
    const largest = entries.map(shiftOf).reduce((a, b) => (Math.abs(b) > Math.abs(a) ? b : a), 0)
    if (largest !== 0) clocks.push(clockNote(name, largest, all[0]?.name ?? ""))
    const aligned = entries.map((entry) => ({ ...entry, at_ms: wallTime(entry.at_ms - shiftOf(entry)) }))
    for (const [key, at] of landmarks(aligned)) if (!known.has(key)) known.set(key, at)
    return { name, entries: aligned }
  })
  return { sources, clocks }
}

/**
 * A clock stays wrong and a stall passes. A busy node stalls often, so a small offset must show in all of the
 * next measurements on one side, or in all others if there are few.
 */
function isConfirmed({ at, ahead }: Offset, all: readonly Offset[], aheadNow: number | undefined): boolean {
  if (Math.abs(ahead) < offsetMin || Math.abs(ahead) > stallMax) return true
  const agrees = (other: number): boolean => Math.abs(other - ahead) < offsetMin / 2
  const before = nextOffsets(all, at, -1)
  const after = nextOffsets(all, at, 1)
  if (aheadNow !== undefined && [...after, aheadNow].every(agrees)) return true
  if ([before, after].some((side) => side.length === confirmations && side.every(agrees))) return true
  return aheadNow === undefined && [...before, ...after].every(agrees)
}

/** The nearest measurements in one direction of time that are too far apart to share a stall. */
function nextOffsets(all: readonly Offset[], from: number, direction: 1 | -1): readonly number[] {
  const found: number[] = []
  let last = from
  for (const { at, ahead } of all.toSorted((a, b) => (a.at - b.at) * direction)) {
    if ((at - last) * direction <= stallMax) continue
    if (found.push(ahead) === confirmations) break
    last = at
  }
  return found
}

function clockNote(name: string, ahead: number, reference: string): string {
  const side = ahead > 0 ? "ahead of" : "behind"
  const whose = name === "witness" ? "the witness" : name
  return `the clock of ${whose} was up to ${spanText(Math.abs(ahead))} ${side} that of ${reference}; its times are corrected`
}

function nearest(offsets: readonly Offset[], at: number): number {
  let best: Offset | undefined
  for (const each of offsets)
    if (best === undefined || Math.abs(each.at - at) < Math.abs(best.at - at)) best = each
  return best?.ahead ?? 0
}

/** An event's id names its node, incarnation and number. The witness's own events have other ids. */
export function isFromNode(entry: HistoryEntry): boolean {
  return entry.kind !== "event" || /^\d+-\d+-\d+$/.test(entry.event.id)
}

/** The time of each entry that other machines record too. One that is ambiguous is left out. */
function landmarks(entries: readonly HistoryEntry[]): ReadonlyMap<string, number> {
  const all = entries.flatMap((entry) => keysOf(entry).map((key) => ({ key, at: entry.at_ms })))
  const byKey = [...Map.groupBy(all, ({ key }) => key)]
  return new Map(
    byKey.flatMap(([key, [first, ...others]]) =>
      first !== undefined && others.every(({ at }) => at - first.at < offsetMin) ? [[key, first.at]] : [],
    ),
  )
}

function keysOf(entry: HistoryEntry): readonly string[] {
  if (entry.kind === "event") {
    // The witness's own event has the id `node-up:NODE:SEQUENCE-TIME`.
    const [, sequence] = /^node-up:\d+:(\d+)-/.exec(entry.event.id) ?? []
    return sequence === undefined ? [] : [`member ${entry.event.subject} ${sequence}`]
  }
  // A starting agent finds states that began earlier.
  if (entry.kind !== "change" || entry.change.from === "") return []
  const { what, subject, from, to, more } = entry.change
  if (what === "view" && to !== "none")
    return [
      `ring ${to}`,
      ...(more.MEMBERS ?? "").split(" ").map((node) => `member ${node} ${to.split(".")[0]}`),
    ]
  // A node that joins also finds running services, but only as `stopped` before.
  return what === "service" && from === "starting" && to === "running" ? [`run ${subject} ${more.EPOCH}`] : []
}
