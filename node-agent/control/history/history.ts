/**
 * This node's history: events, and changes in its view of the cluster. Stored in the state directory for
 * `quorumbeat history`, the dashboard and queries from other nodes.
 *
 * Each line is one JSON entry. A full file is rotated and replaces the previous one, so weeks to months of
 * changes fit in bounded space. No right depends on it.
 */
import { appendFile, readFile, rename, stat, utimes } from "node:fs/promises"
import { join } from "node:path"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { knownEntry } from "../../../protocol/events/catalogue.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { type WallTime, wallTime } from "../../../protocol/units.ts"
import type { CommandResult } from "../../core/step/effects.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { LogLine } from "../messages.ts"
import { changesBetween, type Transition } from "../transitions.ts"
import { LastRuns, type SiteRun, siteRunsBetween } from "./last-runs.ts"
import { type Observation, type Observed, Observer, observation } from "./observations.ts"
import { lineOfChange, linesOfEvents, RecentLog } from "./recent-log.ts"
import { inSlices } from "./slices.ts"
import type { StatusWithLog } from "./start-watch.ts"

export type HistoryEntry = {
  readonly at_ms: WallTime
} & (
  | { readonly kind: "event"; readonly event: Omit<NodeStatus["events"][number], "at_ms"> }
  /** `change.from` is empty after a start of the control process. */
  | { readonly kind: "change"; readonly change: Transition | Observation }
  /** An operator's command at the time when this node's agent received it, and its result. */
  | { readonly kind: "command"; readonly command: NotedCommand }
)

export interface NotedCommand {
  readonly by: string
  readonly what: string
  readonly result: string
  /** As in the result. */
  readonly remarks?: readonly string[] | undefined
}

export const historyFile = "history.jsonl"
const oldFile = "history.1.jsonl"
/** Enough for several thousand entries. */
const fileBytesMax = 1 << 20
/** In ms. The file's modification time tells the next control process until when this one was watching. */
const touchInterval = 60_000

export interface HistoryOptions {
  readonly directory: string
  /** Called with the reason if the file cannot be written, once for each reason. */
  readonly unusable: (reason: string) => void
  readonly bytesMax?: number
  /** For the observations of the timeline. */
  readonly timeline?: { readonly config: () => ClusterConfig }
}

export class History {
  readonly lastRuns = new LastRuns()
  readonly log = new RecentLog()
  readonly #observer: Observer | undefined
  readonly #options: HistoryOptions
  readonly #path: string
  #seen: NodeStatus | undefined
  /** Events of the last status. All of them were written. */
  #events: ReadonlySet<string> | undefined
  /** Entries are written in order, each after the one before it. */
  #writing: Promise<void>
  #bytes = 0
  #touchedAt = 0
  #problem = ""

  constructor(options: HistoryOptions) {
    this.#options = options
    this.#path = join(options.directory, historyFile)
    this.#observer = options.timeline && new Observer()
    this.#writing = this.#recall()
  }

  /** To be called with each new status, and the time at which it was taken. */
  see(status: NodeStatus, now: WallTime): void {
    const before = this.#seen
    this.#seen = status
    const seen = { status, at: now, ...this.log.take() }
    const config = this.#options.timeline?.config()
    const observed = (config && this.#observer?.see({ ...seen, config })) ?? []
    this.#writing = this.#writing.then(() => this.#note(before, seen, observed))
    if (Math.abs(now - this.#touchedAt) < touchInterval) return
    this.#touchedAt = now
    this.#writing = this.#writing.then(() => this.#touch())
  }

  /** Returns the function that takes the result. The entry has the time `now`, so it precedes its effects. */
  beginCommand(by: string, what: string | undefined, now: WallTime): (result?: CommandResult) => void {
    return (result) => {
      if (what === undefined || result === undefined) return
      const remarks = result.kind === "done" ? result.remarks : undefined
      this.noteCommand({ by, what, result: result.message, remarks }, now)
    }
  }

  noteCommand(command: NotedCommand, now: WallTime): void {
    const entry: HistoryEntry = { at_ms: now, kind: "command", command }
    this.#writing = this.#writing.then(async () => void (await this.#append(lineOf(entry))))
  }

  /** All entries since an instant, oldest first. */
  async since(from: WallTime): Promise<readonly HistoryEntry[]> {
    await this.#writing
    return readHistory(this.#options.directory, from)
  }

  close(): Promise<void> {
    return this.#writing.then(() => this.#touch())
  }

  /** After a failed write, the file must not vouch for the time since. */
  async #touch(): Promise<void> {
    const now = wallNow() / 1_000
    if (this.#problem === "") await utimes(this.#path, now, now).catch(() => undefined)
  }

  /** A new control process must not repeat the events that the previous one wrote. */
  async #recall(): Promise<void> {
    const text = await readFile(this.#path, "utf8").catch(() => "")
    this.#bytes = Buffer.byteLength(text)
    const old = await readFile(join(this.#options.directory, oldFile), "utf8").catch(() => "")
    // The old file may have replaced a still older one.
    if (old !== "") this.lastRuns.noteLoss()
    const entries = parseLines(text.split("\n"))
    for (const entry of [...parseLines(old.split("\n")), ...entries]) this.lastRuns.note(entry)
    const events = entries.flatMap((entry) => (entry.kind === "event" ? [entry.event.id] : []))
    this.#events = new Set(events)
    const touched = this.#observer && (await stat(this.#path).catch(() => undefined))
    if (touched === undefined) return
    const change = observation("agent", "", "stopped")
    await this.#append(lineOf({ at_ms: wallTime(Math.floor(touched.mtimeMs)), kind: "change", change }))
  }

  async #note(
    before: NodeStatus | undefined,
    { status, at, fresh }: Pick<StatusWithLog, "status" | "at" | "fresh">,
    observed: readonly Observed[],
  ): Promise<void> {
    const now = wallTime(at)
    const news = status.events.filter(({ id }) => this.#events?.has(id) !== true)
    const lines = linesOfEvents(news, fresh)
    // Readers know the reports after a start by their equal time (SPEC A15).
    const isReport = (kind: string): boolean => knownEntry(kind)?.history === "omit-after-start"
    const events = news.map(({ at_ms, ...event }, index) => {
      const last = news.findLastIndex((each) => isReport(each.kind) && each.at_ms === at_ms)
      const line = lines[isReport(event.kind) ? last : index]
      return { line, entry: { at_ms: line?.at ?? at_ms, kind: "event", event } as const }
    })
    const changes = [
      ...changesBetween(before, status).map((change) => ({
        change,
        // The first status has no changes, only states.
        line: before && lineOfChange(change, fresh, status.node.name),
      })),
      ...observed,
    ].map(({ change, line }) => ({
      line,
      entry: { at_ms: line?.at ?? now, kind: "change", change } as const,
    }))
    // Several lines can have the same time, so their order decides.
    const placeOf = ({ line, entry }: { line: LogLine | undefined; entry: HistoryEntry }): number =>
      line === undefined ? (entry.kind === "event" ? -1 : fresh.length) : fresh.indexOf(line)
    const ordered = [...events, ...changes].toSorted((a, b) => placeOf(a) - placeOf(b))
    const entries = [...ordered.map(({ entry }) => entry), ...siteRunsBetween(before, status, now)]
    if (entries.length === 0) return
    for (const entry of entries) this.lastRuns.note(entry)
    const isWritten = await this.#append(entries.map(lineOf).join(""))
    if (isWritten) this.#events = new Set(status.events.map(({ id }) => id))
  }

  async #append(text: string): Promise<boolean> {
    try {
      if (this.#bytes > (this.#options.bytesMax ?? fileBytesMax)) {
        await rename(this.#path, join(this.#options.directory, oldFile))
        this.#bytes = 0
      }
      await appendFile(this.#path, text, { mode: 0o600 })
      this.#bytes += Buffer.byteLength(text)
      this.#problem = ""
      return true
    } catch (cause) {
      const reason = reasonOf(cause)
      if (reason !== this.#problem) this.#options.unusable(reason)
      this.#problem = reason
      return false
    }
  }
}

function lineOf(entry: HistoryEntry | SiteRun): string {
  return `${JSON.stringify(entry)}\n`
}

/** Reads the history of a node from its state directory, also while no agent runs. */
export async function readHistory(directory: string, from: WallTime): Promise<readonly HistoryEntry[]> {
  const texts = await Promise.all(
    [oldFile, historyFile].map((name) => readFile(join(directory, name), "utf8").catch(() => "")),
  )
  const entries: HistoryEntry[] = []
  for (const text of texts)
    for await (const lines of inSlices(text.split("\n")))
      for (const entry of parseLines(lines))
        if (entry.kind !== "site-run" && entry.at_ms >= from) entries.push(entry)
  return entries
}

/** Skips lines that a crash truncated or that a later version wrote. */
function parseLines(lines: readonly string[]): readonly (HistoryEntry | SiteRun)[] {
  return lines.flatMap((line) => {
    try {
      const entry: HistoryEntry | SiteRun = JSON.parse(line)
      return ["event", "change", "command", "site-run"].includes(entry.kind)
        ? [{ ...entry, at_ms: wallTime(entry.at_ms) }]
        : []
    } catch {
      return []
    }
  })
}

/** The entries since an instant, preceded by the last change of each subject before it. */
export function withStatesAt(entries: readonly HistoryEntry[], from: number): readonly HistoryEntry[] {
  const states = new Map<string, HistoryEntry>()
  for (const entry of entries) {
    if (entry.at_ms >= from || entry.kind !== "change") continue
    const { what, subject, from: before } = entry.change
    if (what === "agent" || (what === "view" && before === "")) states.clear()
    if (what !== "start" && what !== "stop" && what !== "silence") states.set(`${what} ${subject}`, entry)
  }
  const last = new Set(states.values())
  return entries.filter((entry) => entry.at_ms >= from || last.has(entry))
}
