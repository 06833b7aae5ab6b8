/**
 * The WAL on this node's disk (SPEC PG8). It is read from the files, because a standby may have received much
 * more than it has replayed, and may accept no connections.
 */
import { readdirSync, readSync, statSync } from "node:fs"
import { join } from "node:path"
import { setImmediate as yieldToOthers } from "node:timers/promises"
import { readOwned, withFile } from "../owner.ts"
import { runningServer } from "../server.ts"
import { type ControlFile, readControlFile } from "./control-file.ts"
import { type Pages, readRecord, type WalRecord } from "./records.ts"
import type { WalPart } from "./wal.ts"
import { fileAt, formatPosition, historyFile, type Lineage, lineageOf, pageBytes, upTo } from "./wal.ts"

/** Read at once. No segment is smaller than 1 MB. */
const chunkBytes = 256 << 10

export interface WalOnDisk {
  /** Ends after the last complete record. */
  readonly lineage: Lineage
  readonly segmentBytes: number
}

export class LocalWal {
  readonly #data: string
  readonly #remedy: string
  /** How far the WAL of the running server was found intact. An interrupted search continues there. */
  #intact: { readonly server: string; readonly end: number } | undefined

  /** `reinit` is the command that copies the data again. */
  constructor(data: string, reinit?: string) {
    this.#remedy = reinit === undefined ? "" : `; to copy the data again: ${reinit}`
    this.#data = data
  }

  /** Changes while `read` advances. */
  get progress(): number {
    return this.#intact?.end ?? 0
  }

  /** `replayed`: the server's replay LSN, or 0 if it is unknown. The WAL before it need not be read. */
  async read(replayed: number, signal: AbortSignal): Promise<WalOnDisk> {
    const control = readControlFile(this.#data)
    const segments = this.#segments()
    const lineage = this.#historyOf(control, segments)
    const segmentBytes = statSync(this.#path(segments.at(-1) ?? "")).size
    const recordAt = this.#recordsOf(lineage, segmentBytes)
    const server = `${runningServer(this.#data)?.pid} ${lineage.at(-1)?.timeline}`
    const known = Math.max(replayed, this.#intact?.server === server ? this.#intact.end : 0)
    let end = Math.max(known, control.checkpoint)
    let next = recordAt(end)
    if (next === undefined && known < end)
      throw new Error(`the WAL has no checkpoint record at ${formatPosition(end)}${this.#remedy}`)
    // What is left in a recycled page can look like a record, but does not point to the one before it.
    if (next !== undefined && end > control.checkpoint && recordAt(next.previous)?.end !== end)
      next = undefined
    for (let pausedAt = end; next !== undefined;) {
      const { begin } = next
      end = next.end
      if (end - pausedAt > chunkBytes) {
        pausedAt = end
        this.#intact = { server, end }
        await yieldToOthers(undefined, { signal })
      }
      const after = recordAt(end)
      next = after?.previous === begin ? after : undefined
    }
    this.#intact = { server, end }
    // A restartpoint may have recycled the segment that was being read.
    if (readControlFile(this.#data).checkpoint > end) return await this.read(end, signal)
    return { lineage: upTo(lineage, end), segmentBytes }
  }

  /** The timeline history. The end of its last timeline is left open. */
  history(): Lineage {
    return this.#historyOf(readControlFile(this.#data), this.#segments())
  }

  /** The history with the highest timeline ID. Recovery aims at that timeline, even without its WAL. */
  newestHistory(): Lineage {
    const names = readdirSync(this.#path("")).filter((name) => /^[0-9A-F]{8}\.history$/.test(name))
    return this.#lineageAt(Number.parseInt(names.toSorted().at(-1) ?? "1", 16))
  }

  /** Empty if the file does not exist. */
  part({ file, offset, length }: WalPart): Buffer {
    const bytes = Buffer.allocUnsafe(length)
    const read = withFile(this.#path(file), (descriptor) => readSync(descriptor, bytes, 0, length, offset))
    return bytes.subarray(0, read ?? 0)
  }

  /** A standby also fetches the histories of timelines that it cannot follow, but none of their segments. */
  #historyOf({ checkpoint, timeline }: ControlFile, segments: readonly string[]): Lineage {
    const timelines = new Set(segments.map((name) => Number.parseInt(name.slice(0, 8), 16)))
    const newer = [...timelines].filter((each) => each > timeline).map((each) => this.#lineageAt(each))
    const hasCheckpoint = (lineage: Lineage): boolean =>
      lineage.some((each) => each.timeline === timeline && each.end > checkpoint)
    return newer.findLast(hasCheckpoint) ?? this.#lineageAt(timeline)
  }

  #lineageAt(timeline: number): Lineage {
    return lineageOf(timeline, Number.POSITIVE_INFINITY, readOwned(this.#path(historyFile(timeline))) ?? "")
  }

  /** A new timeline's first segment is streamed from its beginning, so the old file may still have more. */
  #recordsOf(lineage: Lineage, segmentBytes: number): (position: number) => WalRecord | undefined {
    const newest = this.#pagesOf(lineage, segmentBytes)
    return (position) => {
      const found = readRecord(newest, position, segmentBytes)
      if (found !== undefined) return found
      const older = lineage.filter(({ begin }) => begin <= position)
      if (older.length === lineage.length) return undefined
      return readRecord(this.#pagesOf(older, segmentBytes), position, segmentBytes)
    }
  }

  #pagesOf(lineage: Lineage, segmentBytes: number): Pages {
    let chunk: { readonly address: number; readonly bytes: Buffer } | undefined
    return (address) => {
      const offset = address % chunkBytes
      const first = address - offset
      if (chunk?.address !== first) {
        const file = fileAt(lineage, first, segmentBytes)
        chunk = {
          address: first,
          bytes: this.part({ file, offset: first % segmentBytes, length: chunkBytes }),
        }
      }
      return chunk.bytes.subarray(offset, offset + pageBytes)
    }
  }

  #segments(): readonly string[] {
    return readdirSync(this.#path(""))
      .filter((name) => /^[0-9A-F]{24}$/.test(name))
      .toSorted()
  }

  #path(file: string): string {
    return join(this.#data, "pg_wal", file)
  }
}
