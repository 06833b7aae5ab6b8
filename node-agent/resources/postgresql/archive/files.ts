/**
 * The files that say what is archived: PostgreSQL's `.ready` and `.done` in `pg_wal/archive_status`, and the
 * agent's mark beside them (SPEC PG13).
 *
 * On a standby `.done` means nothing, because PostgreSQL writes it for every file that it receives. The mark
 * says what the primary had really archived. Backups omit this directory, so a restore has no mark.
 */
import { readdirSync } from "node:fs"
import { join } from "node:path"
import type { Instance } from "../instance.ts"
import { editOwned, readOwned, removeOwned, touchOwned } from "../owner.ts"

/** Segments are given by their number: their first LSN divided by their size. */
export interface Mark {
  /** All earlier segments are archived. */
  readonly segment: number
  /** The history files up to this timeline are archived. */
  readonly history: number
  /** The timeline on which this server, as the primary, took over what was not archived. 0 on a standby. */
  readonly inherited: number
  /** Segments before this one may be missing from the archive. 0 after the next base backup. */
  readonly gap: number
}

export const nothingKnown: Mark = { segment: 0, history: 0, inherited: 0, gap: 0 }

/** Relative to the data directory. */
export const markFile = "pg_wal/archive_status/quorumbeat"

/** A damaged mark says that nothing is known. */
export function parseMark(text: string): Mark {
  const field = (name: keyof Mark): number => Number(new RegExp(`^${name} (\\d+)$`, "m").exec(text)?.[1] ?? 0)
  return {
    segment: field("segment"),
    history: field("history"),
    inherited: field("inherited"),
    gap: field("gap"),
  }
}

export const timelineOf = (file: string): number => Number.parseInt(file.slice(0, 8), 16)

export const isSegment = (file: string): boolean => /^[0-9A-F]{24}$/.test(file)

export const isHistory = (file: string): boolean => file.endsWith(".history")

/** Also for the names that begin with a segment's: `.partial` and `.backup`. */
export function segmentOf(file: string, segmentBytes: number): number {
  const high = file.slice(8, 16)
  const low = file.slice(16, 24)
  return Number.parseInt(high, 16) * (2 ** 32 / segmentBytes) + Number.parseInt(low, 16)
}

/** Whether the mark says that this file is archived. */
export const covers = (mark: Mark, file: string, segmentBytes: number): boolean =>
  isHistory(file) ? timelineOf(file) <= mark.history : segmentOf(file, segmentBytes) < mark.segment

export const lowest = (numbers: readonly number[], start = Number.POSITIVE_INFINITY): number =>
  numbers.reduce((a, b) => Math.min(a, b), start)

export class ArchiveFiles {
  readonly #instance: Instance

  constructor(instance: Instance) {
    this.#instance = instance
  }

  get mark(): Mark | undefined {
    const text = readOwned(join(this.#instance.data, markFile))
    return text === undefined ? undefined : parseMark(text)
  }

  set mark(mark: Mark | undefined) {
    const { owner, data } = this.#instance
    if (mark === undefined) removeOwned(owner, join(data, markFile))
    else {
      const lines = Object.entries(mark).map(([name, value]) => `${name} ${value}\n`)
      editOwned(owner, join(data, markFile), () => lines.join(""))
    }
  }

  /** The names in `pg_wal`. */
  get present(): readonly string[] {
    return readdirSync(join(this.#instance.data, "pg_wal"))
  }

  /** The files that have each status, in the order of their names. */
  get statuses(): Readonly<Record<"ready" | "done", readonly string[]>> {
    const names = readdirSync(this.#folder).toSorted()
    const withSuffix = (suffix: string) =>
      names.filter((name) => name.endsWith(suffix)).map((name) => name.slice(0, -suffix.length))
    return { ready: withSuffix(".ready"), done: withSuffix(".done") }
  }

  /**
   * A primary neither archives nor removes a file without a status. The change need not be durable, because
   * after a crash the next promotion starts again from the mark.
   */
  setStatus(file: string, status: "ready" | "done" | undefined): void {
    const { owner } = this.#instance
    for (const other of ["ready", "done"])
      if (other !== status) removeOwned(owner, join(this.#folder, `${file}.${other}`))
    if (status !== undefined) touchOwned(owner, join(this.#folder, `${file}.${status}`))
  }

  get #folder(): string {
    return join(this.#instance.data, "pg_wal/archive_status")
  }
}
