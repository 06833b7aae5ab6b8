/**
 * Chooses the LSN of a primary that may become a *high-water mark* (SPEC PG22). Pure.
 *
 * Once the primary and all in-sync standbys have flushed this LSN, the cluster remembers it, and refuses to
 * promote a node whose WAL ends earlier, as after a restored snapshot. A node measures its WAL to the end of
 * the last complete record. So a mark must be the end of a record too: one inside a record, or after a page
 * header, would make intact data look rolled back. A mark that is too low merely detects less.
 *
 * PostgreSQL flushes either up to the end of a record or up to the end of a page. So a flush LSN in the
 * middle of a page is the end of a record, and is used. One at a page boundary may be inside a record, so the
 * insert LSN is used instead. That LSN advances by whole records, and so always follows the end of one. It
 * may be ahead of the disk, which is safe because it becomes a mark only once all those nodes have flushed
 * it.
 */
import { headerBytesAt } from "../standby/records.ts"
import { pageBytes } from "../standby/wal.ts"

interface WalEnds {
  readonly flushed: number
  readonly inserted: number
  readonly segmentBytes: number
}

/** The LSN that may become a mark. It is always the end of a record. */
export function markableOf({ flushed, inserted, segmentBytes }: WalEnds): number {
  // If a record ends exactly with its page, the insert LSN points behind the header of the next page. This
  // moves such an LSN back to the page boundary, where the record ended.
  const withoutHeader = (lsn: number): number => {
    const page = lsn - (lsn % pageBytes)
    return lsn - page <= headerBytesAt(page, segmentBytes) ? page : lsn
  }
  // Waiting for a flush LSN in the middle of a page would not do, because an idle server may not flush its
  // last records for a while.
  return withoutHeader(flushed) % pageBytes === 0 ? withoutHeader(inserted) : flushed
}
