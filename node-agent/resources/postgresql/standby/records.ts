/**
 * Finds where a WAL record ends and whether it is intact, with the checks of PostgreSQL's own recovery. The
 * format is that of `xlog_internal.h` and `xlogrecord.h`, and is the same in PostgreSQL 13 to 18. Pure.
 */
import { addressOffset, pageBytes } from "./wal.ts"

/** Returns the WAL page that begins at an LSN, if its file exists. */
export type Pages = (address: number) => Buffer | undefined

export interface WalRecord {
  /** The LSN at which the record begins, after any page header. */
  readonly begin: number
  /** The LSN after the record, as `pg_last_wal_replay_lsn()` and timeline histories give it. */
  readonly end: number
  /** `begin` of the record before it. */
  readonly previous: number
}

const page = { flags: 2, remaining: 16, headerBytes: 24, firstHeaderBytes: 40 }
/** The page begins with the rest of a record, or with what replaced a record that a crash cut off. */
const continues = 0x1
const overwrites = 0x8

const record = { previous: 8, info: 16, manager: 17, checksum: 20, headerBytes: 24 }
const alignment = 8
/** `XLOG_SWITCH` of the resource manager 0. The rest of the segment is unused. */
const switchInfo = 0x40

/** Returns the complete record at `position`, or `undefined` if there is none. */
export function readRecord(pages: Pages, position: number, segmentBytes: number): WalRecord | undefined {
  let address = position - (position % pageBytes)
  let bytes = pageAt(pages, address)
  if (bytes === undefined) return undefined
  if (position === address && bytes.readUInt16LE(page.flags) & continues) return undefined
  let offset = position === address ? headerBytesAt(address, segmentBytes) : position - address
  const begin = address + offset
  const length = bytes.readUInt32LE(offset)
  if (length < record.headerBytes) return undefined
  let header = bytes.subarray(offset, offset + record.headerBytes)
  let checksum = -1
  for (let done = 0; ;) {
    const next = Math.min(offset + length - done, pageBytes)
    checksum = crc32c(checksum, bytes, offset + Math.max(0, record.headerBytes - done), next)
    done += next - offset
    offset = next
    if (done === length) break
    address += pageBytes
    bytes = pageAt(pages, address)
    if (bytes === undefined) return undefined
    const flags = bytes.readUInt16LE(page.flags)
    if (flags & overwrites) return readRecord(pages, address, segmentBytes)
    if (!(flags & continues) || bytes.readUInt32LE(page.remaining) !== length - done) return undefined
    offset = headerBytesAt(address, segmentBytes)
    if (done < record.headerBytes)
      header = Buffer.concat([header, bytes.subarray(offset)], record.headerBytes)
  }
  if (~crc32c(checksum, header, 0, record.checksum) !== header.readInt32LE(record.checksum)) return undefined
  const isSwitch = header[record.manager] === 0 && (header.readUInt8(record.info) & 0xf0) === switchInfo
  const unit = isSwitch ? segmentBytes : alignment
  const end = Math.ceil((address + offset) / unit) * unit
  return { begin, end, previous: Number(header.readBigUInt64LE(record.previous)) }
}

/** The pages of a recycled segment have older addresses. */
function pageAt(pages: Pages, address: number): Buffer | undefined {
  const bytes = pages(address)
  const isThere = bytes?.length === pageBytes && Number(bytes.readBigUInt64LE(addressOffset)) === address
  return isThere ? bytes : undefined
}

export function headerBytesAt(address: number, segmentBytes: number): number {
  return address % segmentBytes === 0 ? page.firstHeaderBytes : page.headerBytes
}

/** The Castagnoli polynomial, reflected (RFC 3720). Node has only the other CRC-32. */
const polynomial = 0x82f63b78
const table = Int32Array.from({ length: 256 }, (_, byte) => {
  let value = byte
  for (let bit = 0; bit < 8; bit += 1) value = (value >>> 1) ^ (value & 1 ? polynomial : 0)
  return value
})

function crc32c(before: number, bytes: Buffer, from: number, to: number): number {
  let value = before
  for (let index = from; index < to; index += 1)
    value = (value >>> 8) ^ (table[(value ^ (bytes[index] ?? 0)) & 0xff] ?? 0)
  return value
}
