/** The LSN of a primary that may become a high-water mark (SPEC PG22). Pure. */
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
