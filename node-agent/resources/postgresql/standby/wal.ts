/**
 * Positions in PostgreSQL's WAL, its timelines, and where two servers' data part. Pure.
 *
 * A server's *lineage* is the list of timelines that its data went through. Two servers have the same WAL
 * up to the point where their lineages part. Numbers of timelines are no proof: two servers that were both
 * promoted from timeline 1 may both be on a timeline 2. So whoever relies on a common lineage also compares
 * the WAL itself (`lineage.ts`).
 */

/** Time in ms that a replica gets to play what it has received, before it tells how far it is. */
export const replayPatience = 2_000

/** SQL: a replica has played all records that it has. */
export const waitsForMore = `EXISTS (SELECT FROM pg_stat_activity
  WHERE backend_type = 'startup' AND wait_event IN ('RecoveryWalStream', 'RecoveryRetrieveRetryInterval'))`

/** One timeline of a lineage. Positions are bytes since the beginning of the WAL. */
export interface Stretch {
  readonly timeline: number
  readonly begin: number
  readonly end: number
}

/** From the first timeline to the present one. Never empty. */
export type Lineage = readonly Stretch[]

const lowRange = 2 ** 32

/** Reads `0/3000148`. Returns 0 for any other text, such as the empty one that stands for no position. */
export function parsePosition(text: string): number {
  const [, high = "", low = ""] = /^([0-9A-F]{1,8})\/([0-9A-F]{1,8})$/i.exec(text) ?? []
  return high === "" ? 0 : Number.parseInt(high, 16) * lowRange + Number.parseInt(low, 16)
}

export function formatPosition(position: number): string {
  return `${hex(Math.floor(position / lowRange))}/${hex(position % lowRange)}`
}

/**
 * The lineage of a server on `timeline` that has the WAL up to `position`. `history` is the text of the
 * timeline's history file, which is empty for timeline 1: a line for each former timeline with its number,
 * where it ended, and a reason.
 */
export function lineageOf(timeline: number, position: number, history: string): Lineage {
  const former = history.split("\n").flatMap((line) => {
    const [, number = "", end = ""] = /^\s*(\d+)\s+([0-9A-F]+\/[0-9A-F]+)/i.exec(line) ?? []
    return number === "" ? [] : [{ timeline: Number(number), end: parsePosition(end) }]
  })
  return [...former, { timeline, end: position }].map((each, index) => ({
    ...each,
    begin: former[index - 1]?.end ?? 0,
  }))
}

/** Up to where both have the same WAL. 0 if they have no timeline in common. */
export function forkOf(one: Lineage, other: Lineage): number {
  let fork = 0
  for (const [index, stretch] of one.entries()) {
    const beside = other[index]
    if (beside?.timeline !== stretch.timeline || beside.begin !== stretch.begin) return fork
    fork = Math.min(stretch.end, beside.end)
    if (stretch.end !== beside.end) return fork
  }
  return fork
}

/** The last position of a lineage. */
export function endOf(lineage: Lineage): number {
  return lineage.at(-1)?.end ?? 0
}

/** A part of one file of the WAL. */
export interface WalPart {
  readonly file: string
  readonly offset: number
  readonly length: number
}

/**
 * Where to read the last `length` bytes before `position`. Fewer if its file begins later, and none at
 * position 0.
 *
 * A new timeline begins with a copy of the segment in which it forks. So the file of the newest timeline has
 * the whole segment, while the former one may have been renamed.
 */
export function partBefore(
  lineage: Lineage,
  position: number,
  segmentBytes: number,
  length: number,
): WalPart | undefined {
  if (position === 0) return undefined
  const segment = Math.floor((position - 1) / segmentBytes)
  const newest = lineage.findLast(({ begin }) => Math.floor(begin / segmentBytes) <= segment)
  if (newest === undefined) return undefined
  const end = position - segment * segmentBytes
  const offset = Math.max(0, end - length)
  return { file: segmentFile(newest.timeline, segment, segmentBytes), offset, length: end - offset }
}

/** Each page of the WAL begins with a header, which has its position after this many bytes. */
const pageBytes = 8192
const addressOffset = 8

/**
 * Where to see whether a record that begins at `position` goes on in the next file: by its length, and by the
 * position in the last page of its file. An older file that is used again has another one there.
 */
export function recordAt(
  lineage: Lineage,
  position: number,
  segmentBytes: number,
): { readonly length: WalPart; readonly lastPage: WalPart; readonly address: number } {
  const segment = Math.floor(position / segmentBytes)
  const file = segmentFile(lineage.at(-1)?.timeline ?? 0, segment, segmentBytes)
  const lastPage = segmentBytes - pageBytes
  return {
    length: { file, offset: position % segmentBytes, length: 4 },
    lastPage: { file, offset: lastPage + addressOffset, length: 8 },
    address: segment * segmentBytes + lastPage,
  }
}

/** Names of the files with the WAL from `from` to the end of the lineage. */
export function filesSince(lineage: Lineage, from: number, segmentBytes: number): readonly string[] {
  const last = Math.floor(Math.max(0, endOf(lineage) - 1) / segmentBytes)
  const files: string[] = []
  for (let segment = Math.floor(from / segmentBytes); segment <= last; segment += 1) {
    const newest = lineage.findLast(({ begin }) => Math.floor(begin / segmentBytes) <= segment)
    if (newest !== undefined) files.push(segmentFile(newest.timeline, segment, segmentBytes))
  }
  return files
}

export function historyFile(timeline: number): string {
  return `${hex8(timeline)}.history`
}

function segmentFile(timeline: number, segment: number, segmentBytes: number): string {
  const perHigh = lowRange / segmentBytes
  return `${hex8(timeline)}${hex8(Math.floor(segment / perHigh))}${hex8(segment % perHigh)}`
}

function hex(value: number): string {
  return value.toString(16).toUpperCase()
}

function hex8(value: number): string {
  return hex(value).padStart(8, "0")
}
