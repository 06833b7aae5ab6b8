/**
 * Chooses the LSN of a primary that may become a *high-water mark* (SPEC PG22). Pure.
 *
 * Once the primary and all in-sync standbys have flushed this LSN, the cluster remembers it, and refuses to
 * promote a node whose WAL ends earlier, as after a restored snapshot. A node measures its WAL to the end of
 * the last complete record. So a mark must be the end of a record too: one inside a record, or after a page
 * header, would make intact data look rolled back. A mark that is too low merely detects less.
 *
 * The flush LSN is the end of a record, unless whole pages were flushed. In that case the insert LSN is used.
 * It may be ahead of the disk, which is safe because the cluster waits until all those nodes have reached it.
 */
import { headerBytesAt } from "../standby/records.ts"
import { pageBytes } from "../standby/wal.ts"

interface WalEnds {
  readonly flushed: number
  readonly inserted: number
  readonly segmentBytes: number
}

/** The end of a record, because a position does not include a record that is only partly on disk. */
export function markableOf({ flushed, inserted, segmentBytes }: WalEnds): number {
  const withoutHeader = (lsn: number): number => {
    const page = lsn - (lsn % pageBytes)
    return lsn - page <= headerBytesAt(page, segmentBytes) ? page : lsn
  }
  // A flush ends with a record or with a page. An idle server may not flush its last records for a while.
  return withoutHeader(flushed) % pageBytes === 0 ? withoutHeader(inserted) : flushed
}
