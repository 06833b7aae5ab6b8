/**
 * WAL positions (LSNs), timelines, and the point at which two servers diverge. Pure.
 *
 * A server's *lineage* is its timeline history. Two servers have the same WAL up to the point where their
 * lineages fork. Timeline IDs are no proof: two servers that were both promoted from timeline 1 may both be
 * on a timeline 2. So code that relies on a common lineage also compares the WAL itself (`lineage.ts`).
 */

/** One timeline of a lineage. Positions are bytes since the beginning of the WAL. */
export interface Stretch {
  readonly timeline: number
  readonly begin: number
  readonly end: number
}

/** From the first timeline to the current one. Never empty. */
export type Lineage = readonly Stretch[]

const lowRange = 2 ** 32

/** Parses an LSN such as `0/3000148`. Returns 0 for any other text, including the empty string for NULL. */
export function parsePosition(text: string): number {
  const [, high = "", low = ""] = /^([0-9A-F]{1,8})\/([0-9A-F]{1,8})$/i.exec(text) ?? []
  return high === "" ? 0 : Number.parseInt(high, 16) * lowRange + Number.parseInt(low, 16)
}

export function formatPosition(position: number): string {
  return `${hex(Math.floor(position / lowRange))}/${hex(position % lowRange)}`
}

/**
 * The lineage of a server on `timeline` with WAL up to `position`. `history` is the content of the timeline
 * history file, which is empty for timeline 1. It has one line for each earlier timeline, with its ID, its
 * switch point and a reason.
 */
export function lineageOf(timeline: number, position: number, history: string): Lineage {
  const ancestors = history.split("\n").flatMap((line) => {
    const [, number = "", end = ""] = /^\s*(\d+)\s+([0-9A-F]+\/[0-9A-F]+)/i.exec(line) ?? []
    return number === "" ? [] : [{ timeline: Number(number), end: parsePosition(end) }]
  })
  return [...ancestors, { timeline, end: position }].map((each, index) => ({
    ...each,
    begin: ancestors[index - 1]?.end ?? 0,
  }))
}

/** The LSN up to which both have the same WAL. 0 if they have no timeline in common. */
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

/** The part of a lineage that a server has if its WAL ends at `position`. */
export function upTo(lineage: Lineage, position: number): Lineage {
  const begun = lineage.filter(({ begin }, index) => index === 0 || begin < position)
  return begun.map((each) => ({ ...each, end: Math.min(each.end, position) }))
}

/** A byte range in one WAL segment. */
export interface WalPart {
  readonly file: string
  readonly offset: number
  readonly length: number
}

/**
 * Locates the last `length` bytes before `position`. The range is shorter if the segment begins later, and
 * there is none at position 0.
 *
 * A new timeline begins with a copy of the segment in which it forks. So the file of the newest timeline has
 * the whole segment, while the old file may have been renamed.
 */
export function partBefore(
  lineage: Lineage,
  position: number,
  segmentBytes: number,
  length: number,
): WalPart | undefined {
  if (position === 0) return undefined
  const segment = Math.floor((position - 1) / segmentBytes)
  const end = position - segment * segmentBytes
  const offset = Math.max(0, end - length)
  return { file: fileAt(lineage, position - 1, segmentBytes), offset, length: end - offset }
}

/** Each WAL page begins with a header, which has the page's LSN at this offset. */
export const pageBytes = 8192
export const addressOffset = 8

/**
 * Locates the fields that show whether the record at `position` continues in the next segment: its length,
 * and the LSN in the segment's last page. A recycled segment has a different LSN there.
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

/** The name of the segment with the byte at `position`, on the newest timeline that has begun by then. */
export function fileAt(lineage: Lineage, position: number, segmentBytes: number): string {
  const segment = Math.floor(position / segmentBytes)
  const newest = lineage.findLast(({ begin }) => Math.floor(begin / segmentBytes) <= segment)
  return segmentFile(newest?.timeline ?? 0, segment, segmentBytes)
}

/** Names of the WAL segments from `from` to the end of the lineage. */
export function filesSince(lineage: Lineage, from: number, segmentBytes: number): readonly string[] {
  const last = Math.floor(Math.max(0, endOf(lineage) - 1) / segmentBytes)
  const files: string[] = []
  for (let segment = Math.floor(from / segmentBytes); segment <= last; segment += 1)
    files.push(fileAt(lineage, segment * segmentBytes, segmentBytes))
  return files
}

/**
 * The files from which a WAL sender reads the end of each earlier timeline after `from`. It takes the copy of
 * that segment on the next timeline.
 */
export function switchFilesAfter(lineage: Lineage, from: number, segmentBytes: number): readonly string[] {
  return lineage.flatMap(({ begin, end }, index) => {
    const next = lineage[index + 1]
    if (next === undefined || end <= Math.max(begin, from) || end % segmentBytes === 0) return []
    return [segmentFile(next.timeline, Math.floor(end / segmentBytes), segmentBytes)]
  })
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
