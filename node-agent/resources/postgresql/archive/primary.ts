/**
 * On an open primary: queues the WAL that earlier primaries may not have archived, keeps the mark that the
 * standbys read, and reports a failing archiver (SPEC PG13). PostgreSQL's own archiver does the archiving, so
 * `archive_library` works too, and a switchover never waits for it.
 */
import { join } from "node:path"
import type { Note } from "../../notes.ts"
import type { Duty, Post } from "../consumers.ts"
import { readOwned } from "../owner.ts"
import { signalProcess, signalServer } from "../server.ts"
import { filesSince, historyFile, type Lineage, lineageOf, parsePosition } from "../standby/wal.ts"
import {
  ArchiveFiles,
  covers,
  isHistory,
  isSegment,
  lowest,
  type Mark,
  segmentOf,
  timelineOf,
} from "./files.ts"
import { type ArchiveDecision, Refusals } from "./refusals.ts"
import type { Retention } from "./retention.ts"

const stateQuery = `SELECT current_setting('archive_mode'),
  (SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'),
  pg_current_wal_flush_lsn(), pg_walfile_name(pg_current_wal_flush_lsn()),
  archived_count, failed_count, last_failed_wal FROM pg_stat_archiver`

interface Wal {
  readonly timeline: number
  readonly lineage: Lineage
  readonly segmentBytes: number
}

export class PrimaryArchive implements Duty {
  readonly topic = "archive"
  readonly #post: Post
  readonly #files: ArchiveFiles
  readonly #retention: Retention
  readonly #refusals = new Refusals()
  #isOff = false
  /** The status files when everything was last found archived. */
  #settled: string | undefined

  constructor(post: Post, retention: Retention) {
    this.#post = post
    this.#files = new ArchiveFiles(post.instance)
    this.#retention = retention
  }

  async run(now: number): Promise<void> {
    if (this.#isOff || JSON.stringify(this.#files.statuses) === this.#settled) return
    const { instance } = this.#post
    const listed = JSON.stringify(this.#files.statuses)
    // The position comes before the files: each segment before it has its status by then.
    const [[mode, bytes, flushed = "", current = "", archived, failed, lastFailed = ""] = []] =
      await this.#post.query(stateQuery)
    if (mode === "off") return this.#turnOff()
    const timeline = timelineOf(current)
    const position = parsePosition(flushed)
    const history = readOwned(join(instance.data, "pg_wal", historyFile(timeline))) ?? ""
    const wal = { timeline, lineage: lineageOf(timeline, position, history), segmentBytes: Number(bytes) }
    let mark = this.#inherit(wal)
    this.#retention.release()

    const { changes, trouble } = this.#refusals.judge({
      now,
      archived: Number(archived),
      failed: Number(failed),
      lastFailed,
      ready: this.#files.statuses.ready,
      isInherited: (file) => timelineOf(file) < timeline,
    })
    // Outages of the archive look the same as refusals. The doubt is stored before the file is given up.
    if ([...changes.values()].includes("done")) {
      mark = { ...mark, gap: firstSegmentOf(wal) }
      this.#files.mark = mark
    }
    for (const [file, status] of changes) {
      this.#files.setStatus(file, status)
      if (status === "done")
        instance.options.printed(
          `${file} is taken as archived by the previous primary: the archiver refuses it and accepts other files`,
        )
    }
    const { pending, isQueued } = this.#queue(wal, mark)
    // Otherwise the archiver sleeps for up to a minute.
    if (isQueued || changes.size > 0) signalProcess(instance.data, "archiver", "SIGUSR1")
    // The archiver exits when `archive_library` takes effect, and an idle postmaster is slow to replace it.
    if (pending.length > 0) signalServer(instance.data, "SIGUSR1")

    const next = this.#advanced(mark, wal, position, pending)
    this.#files.mark = next
    this.#settled = pending.length === 0 ? listed : undefined
    instance.notes.set(this.topic, this.#note(trouble, next, pending))
  }

  #turnOff(): void {
    this.#files.mark = undefined
    this.#retention.release()
    this.#post.instance.notes.set(this.topic, undefined)
    this.#isOff = true
  }

  /** Once on each timeline: corrects the status files that the server has from its time as a standby. */
  #inherit(wal: Wal): Mark {
    const { timeline, segmentBytes } = wal
    const fork = firstSegmentOf(wal)
    const stored = this.#files.mark
    if (stored?.inherited === timeline) return stored
    const { ready, done } = this.#files.statuses
    // A server without a mark has never streamed, so its status files are its own.
    if (stored === undefined) return { ...firstPending(ready, wal, fork), inherited: timeline, gap: 0 }
    // After an accepted loss, the mark may be about WAL that this server never received.
    const segment = Math.min(stored.segment, fork)
    const mark = { ...stored, segment, history: Math.min(stored.history, timeline - 1) }
    // A checkpoint would queue a segment without a status, such as the last one of a base backup.
    const isDone = new Set(done)
    for (const file of [
      ...ready,
      ...this.#files.present.filter((each) => isSegment(each) && !isDone.has(each)),
    ])
      if (timelineOf(file) < timeline && covers(mark, file, segmentBytes)) this.#files.setStatus(file, "done")
    const owed = this.#owed(wal, mark)
    for (const file of owed) if (isDone.has(file)) this.#files.setStatus(file, undefined)
    const isComplete = segment === 0 || owed.filter(isSegment).length >= fork - segment
    const inherited = { ...mark, inherited: timeline, gap: isComplete ? mark.gap : fork }
    this.#files.mark = inherited
    return inherited
  }

  /** The files of earlier timelines that are in `pg_wal` and that the mark does not cover. */
  #owed({ timeline, lineage, segmentBytes }: Wal, mark: Mark): readonly string[] {
    const present = new Set(this.#files.present)
    const oldest = lowest([...present].filter(isSegment).map((file) => segmentOf(file, segmentBytes)))
    const segments = filesSince(lineage, Math.max(mark.segment, oldest) * segmentBytes, segmentBytes)
    // A restore finds the latest timeline by trying one history file after the other.
    const histories = lineage.flatMap((each) =>
      each.timeline > mark.history ? historyFile(each.timeline) : [],
    )
    return [...histories, ...segments].filter((file) => timelineOf(file) < timeline && present.has(file))
  }

  /** Queues the owed files that have no status, unless they are set aside. `pending` is not archived yet. */
  #queue(wal: Wal, mark: Mark): { readonly pending: readonly string[]; readonly isQueued: boolean } {
    const { aside } = this.#refusals
    // A listing can miss a file that the archiver renames meanwhile, but two in a row cannot.
    const first = this.#files.statuses
    const { ready, done } = this.#files.statuses
    const known = new Set([...first.ready, ...first.done, ...ready, ...done, ...aside])
    const queued = this.#owed(wal, mark).filter((file) => !known.has(file))
    for (const file of queued) this.#files.setStatus(file, "ready")
    return { pending: [...ready, ...aside, ...queued], isQueued: queued.length > 0 }
  }

  #advanced(mark: Mark, wal: Wal, position: number, pending: readonly string[]): Mark {
    const { segment, history } = firstPending(pending, wal, Math.floor(position / wal.segmentBytes))
    const isBackedUp = (file: string) =>
      file.endsWith(".backup") && segmentOf(file, wal.segmentBytes) >= mark.gap
    return {
      segment: Math.max(segment, mark.segment),
      history: Math.max(history, mark.history),
      inherited: wal.timeline,
      gap: this.#files.statuses.done.some(isBackedUp) ? 0 : mark.gap,
    }
  }

  #note(trouble: ArchiveDecision["trouble"], { gap }: Mark, pending: readonly string[]): Note | undefined {
    const fix = `see ${this.#post.instance.installation.log}`
    if (trouble === "failing") return { effect: "fault", text: "archiving fails, and WAL piles up", fix }
    if (trouble === "stalled")
      return {
        effect: "fault",
        text: "the archiver has finished no file for a minute, and WAL piles up",
        fix,
      }
    if (gap > 0)
      return {
        effect: "fault",
        text: "the WAL archive may have a gap, because WAL of an earlier primary was missing here, or the archiver kept refusing it",
        fix: "take a base backup from the primary",
      }
    const file = pending.toSorted().find((each) => this.#refusals.wasRefused(each))
    if (file === undefined) return undefined
    const text = `the archiver refuses ${file}, which the previous primary may have archived; it is retried later`
    return { effect: "info", text, fix }
  }
}

/** The segment in which the current timeline begins. */
function firstSegmentOf({ lineage, segmentBytes }: Wal): number {
  return Math.floor((lineage.at(-1)?.begin ?? 0) / segmentBytes)
}

/** How far the archive is complete if only these files, and the segments from `end` on, are not in it. */
function firstPending(pending: readonly string[], wal: Wal, end: number): Pick<Mark, "segment" | "history"> {
  const segments = pending.filter(isSegment).map((file) => segmentOf(file, wal.segmentBytes))
  const histories = pending.filter(isHistory).map((file) => timelineOf(file) - 1)
  return { segment: lowest(segments, end), history: lowest(histories, wal.timeline) }
}
