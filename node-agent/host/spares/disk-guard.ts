/**
 * Decides whether this node may write to a heartbeat disk (SPEC SL7). Each check throws with the reason if it
 * may not. A guard outlives the descriptor, so that reopening a disk does not forget who has taken it.
 *
 * Other machines can write at any time, and need not touch the header: md and ZFS leave the first block
 * alone. So the node reads its place before each write, and keeps looking for data where the agents put none.
 */
import { clusterIn, headerOf, isWiped, signature, signatureAt } from "./disk-label.ts"
import { areaBytes, blockBytes, isIntact, lengthOf, placeBytes, placeOf } from "./disk-place.ts"
import type { SpareSetup } from "./messages.ts"

export interface Medium {
  readonly size: number
  /** The result is valid until the next call. */
  read(from: number, length: number): Buffer
  write(at: number, bytes: Buffer): void
}

/** File systems, partitions and volumes put their signatures at the start or the end of a disk. */
const examinedBytes = 4 * 1024 * 1024
/** The longest read. */
export const chunkBytes = 8 * placeBytes
/** The header, and the place that contains the signature. */
const labelBytes = blockBytes + placeBytes

/**
 * Times in ms for two nodes that write to one place. The one that has had it for `establishedAfter` gives the
 * other `yieldsWithin` to notice. A node that has yielded returns once the place is unchanged for
 * `abandonedAfter`.
 */
const establishedAfter = 10_000
const yieldsWithin = 10_000
const abandonedAfter = 30_000

const foreignData = "it contains another program's data and will not be overwritten"
const erased = `it was erased: to use it again, clear its first ${areaBytes} bytes and restart the agent`
const sharedPlace = "another cluster with the same name writes to it: give each cluster a disk of its own"

export class DiskGuard {
  readonly #header: Buffer
  readonly #placeAt: number
  /** When the disk was last accepted, in ms. */
  #acceptedAt: number | undefined
  /** The content of this node's place. Undefined if it is unknown, as after a write that failed. */
  #expected: Buffer | undefined
  #rival: { readonly first: number; readonly last: number; readonly hasWon: boolean } | undefined
  #turn = 0

  constructor({ cluster, self }: Pick<SpareSetup, "cluster" | "self">) {
    this.#header = headerOf(cluster)
    this.#placeAt = placeOf(self)
  }

  /** The length that this node's place may have. */
  get room(): number {
    return this.#placeAt < signatureAt ? signatureAt - this.#placeAt : placeBytes
  }

  /** Examines a disk that was just opened. Labels an empty one, and signs one of an earlier release. */
  accept(disk: Medium, now: number): void {
    if (disk.size < areaBytes)
      throw new Error(`it is too small: ${disk.size} bytes, expected at least ${areaBytes}`)
    // A disk that becomes empty later may be in the middle of `mkfs`.
    const isFirst = this.#acceptedAt === undefined
    if (isFirst && isEmpty(disk.read(0, blockBytes))) this.#claim(disk)
    this.#checkHeader(disk.read(0, labelBytes))
    for (const from of chunksOf(disk)) checkUnused(readChunk(disk, from), from)
    if (isFirst && !disk.read(signatureAt, blockBytes).equals(signature)) disk.write(signatureAt, signature)
    const place = this.#readPlace(disk)
    // Another node has labelled the disk again.
    if (isEmpty(place)) this.#expected = undefined
    this.#checkPlace(place, now)
    this.#acceptedAt = now
  }

  /** Writes this node's place, unless somebody else uses the disk. */
  write(disk: Medium, bytes: Buffer, now: number): void {
    const place = this.#readPlace(disk)
    this.#checkPlace(place, now)
    this.#expected = undefined
    disk.write(this.#placeAt, bytes)
    bytes.copy(place)
    this.#expected = place
  }

  /** Examines the end of the disk, and one more chunk in turn. */
  patrol(disk: Medium): void {
    const chunks = chunksOf(disk)
    for (const from of [chunks.at(-1), chunks[this.#turn % chunks.length]])
      if (from !== undefined) checkUnused(readChunk(disk, from), from)
    this.#turn += 1
  }

  #claim(disk: Medium): void {
    if (chunksOf(disk).every((from) => isEmpty(readChunk(disk, from)))) disk.write(0, this.#header)
    // Another node may have claimed the disk in the meantime.
    else if (isEmpty(disk.read(0, blockBytes)))
      throw new Error("it contains data: use an empty disk, or wipe this one first")
  }

  #checkHeader(start: Buffer): void {
    const header = start.subarray(0, blockBytes)
    if (isEmpty(header)) throw new Error(erased)
    if (!header.equals(this.#header)) {
      const named = clusterIn(header)
      const cluster = named === clusterIn(this.#header) ? undefined : named
      const remedy = `clear its first ${areaBytes} bytes, or use another disk`
      throw new Error(cluster === undefined ? foreignData : `it belongs to cluster ${cluster}: ${remedy}`)
    }
    const signed = start.subarray(signatureAt, labelBytes)
    if (isWiped(signed) || (isEmpty(signed) && this.#acceptedAt !== undefined)) throw new Error(erased)
  }

  /**
   * Checks the start of the disk, and returns a copy of the place. One read is enough for the usual node ids.
   */
  #readPlace(disk: Medium): Buffer {
    const end = this.#placeAt + placeBytes
    const isNear = end <= chunkBytes
    const start = disk.read(0, isNear ? end : labelBytes)
    this.#checkHeader(start)
    checkUnused(start.subarray(blockBytes), blockBytes)
    const place = isNear ? start.subarray(this.#placeAt) : disk.read(this.#placeAt, placeBytes)
    return Buffer.from(place.subarray(0, this.room))
  }

  #checkPlace(place: Buffer, now: number): void {
    if (this.#rival !== undefined && now - this.#rival.last > abandonedAfter) this.#rival = undefined
    const expected = this.#expected
    if (expected !== undefined && !place.equals(expected)) {
      const isRewritten = !place.subarray(0, blockBytes).equals(expected.subarray(0, blockBytes))
      if (!isRewritten || !isIntact(place)) throw new Error(foreignData)
      const { first = now, hasWon = false } = this.#rival ?? {}
      const isNewcomer = first - (this.#acceptedAt ?? now) < establishedAfter
      this.#rival = { first, last: now, hasWon: hasWon || isNewcomer || now - first > yieldsWithin }
    }
    this.#expected = place
    if (this.#rival?.hasWon) throw new Error(sharedPlace)
  }
}

/** The offsets of chunks that cover both ends of the disk, after the header. No place is split. */
function chunksOf({ size }: Medium): readonly number[] {
  const chunks: number[] = []
  for (let from = blockBytes; from < Math.min(size, examinedBytes); from += chunkBytes) chunks.push(from)
  const end = Math.ceil(size / blockBytes) * blockBytes
  for (let from = end - examinedBytes; from < end; from += chunkBytes)
    if (from >= areaBytes) chunks.push(from)
  return chunks
}

/** The header shifts the chunks by a block, so the last one at the start of the disk is shorter. */
function readChunk(disk: Medium, from: number): Buffer {
  const isLastAtStart = from + chunkBytes === examinedBytes + blockBytes && disk.size > 2 * examinedBytes
  return disk.read(from, isLastAtStart ? chunkBytes - blockBytes : chunkBytes)
}

/** Throws unless the bytes, which were read at `from`, are places, the signature, or zero. */
function checkUnused(bytes: Buffer, from: number): void {
  for (let offset = 0; offset < bytes.length; offset += placeBytes) {
    const part = bytes.subarray(offset, offset + placeBytes)
    if (from + offset < areaBytes && lengthOf(part) > 0) continue
    const isSigned = from + offset === blockBytes && part.subarray(-blockBytes).equals(signature)
    if (!isEmpty(isSigned ? part.subarray(0, -blockBytes) : part)) throw new Error(foreignData)
  }
}

/** The first byte is zero, and each byte equals the next. */
function isEmpty(bytes: Buffer): boolean {
  return (bytes[0] ?? 0) === 0 && bytes.subarray(1).equals(bytes.subarray(0, -1))
}
