/**
 * A node's area ("place") on a shared disk (SPEC SL7), from which all other nodes read its latest frames.
 *
 *   offset  bytes
 *        0      4  magic "QBSL"
 *        4      4  CRC-32 of everything that follows, up to the end of the last frame
 *        8      4  length of the data that the CRC covers
 *       12      4  random value chosen when the writer starts
 *       16      6  number of the first frame
 *       22      2  number of frames
 *       24         the frames: length (2), 1 if it can wait (1), bytes
 */
import { crc32 } from "node:zlib"
import { diskSlots } from "../../../protocol/configuration/spare-links.ts"

/** A block size that every disk supports. */
export const blockBytes = 4_096
export const placeBytes = 4 * blockBytes
/** One block for the header, then one place per node. */
export const areaBytes = blockBytes + diskSlots * placeBytes

const magic = 0x5142_534c
const headerBytes = 24
const coveredFrom = 8
const frameHeaderBytes = 3
/** How long a frame is kept, in ms. Readers poll more than ten times in this period. */
const keptFor = 1_000

export function placeOf(node: number): number {
  return blockBytes + (node % diskSlots) * placeBytes
}

export interface DiskFrame {
  readonly bytes: Uint8Array
  readonly waits: boolean
}

/** Holds the frames that this node writes: all that the other nodes may not have read yet. */
export class PlaceWriter {
  readonly #start: number
  readonly #room: number
  #frames: readonly (DiskFrame & { readonly at: number })[] = []
  #first = 1

  /** `start` identifies this run of the process. The place is at most `room` bytes long. */
  constructor(start: number, room: number = placeBytes) {
    this.#room = room
    this.#start = start
  }

  /** `now` in ms. */
  add(frame: DiskFrame, now: number): void {
    const frames = [...this.#frames, { ...frame, at: now }]
    let length = headerBytes + frames.reduce((sum, { bytes }) => sum + frameHeaderBytes + bytes.length, 0)
    while (frames.length > 1 && ((frames[0]?.at ?? now) < now - keptFor || length > this.#room)) {
      length -= frameHeaderBytes + (frames.shift()?.bytes.length ?? 0)
      this.#first += 1
    }
    this.#frames = frames
  }

  /** Writes the place into `block` and returns its length in whole blocks. */
  encode(block: Buffer): number {
    let end = headerBytes
    for (const { bytes, waits } of this.#frames) {
      block.writeUInt16BE(bytes.length, end)
      block[end + 2] = waits ? 1 : 0
      block.set(bytes, end + frameHeaderBytes)
      end += frameHeaderBytes + bytes.length
    }
    block.writeUInt32BE(magic, 0)
    block.writeUInt32BE(end - coveredFrom, 8)
    block.writeUInt32BE(this.#start, 12)
    block.writeUIntBE(this.#first, 16, 6)
    block.writeUInt16BE(this.#frames.length, 22)
    block.writeUInt32BE(crc32(block.subarray(coveredFrom, end)), 4)
    return Math.ceil(end / blockBytes) * blockBytes
  }
}

/** Returns the length of the whole place according to its first block, or 0 if it is not a valid place. */
export function lengthOf(block: Buffer): number {
  const length = coveredFrom + block.readUInt32BE(8)
  const isPlace = block.readUInt32BE(0) === magic && length <= placeBytes
  return isPlace ? Math.ceil(length / blockBytes) * blockBytes : 0
}

/** Whether `block` holds a whole place with the right checksum. */
export function isIntact(block: Buffer): boolean {
  const end = coveredFrom + block.readUInt32BE(8)
  if (end < headerBytes || end > block.length) return false
  return crc32(block.subarray(coveredFrom, end)) === block.readUInt32BE(4)
}

/** Finds the new frames in another node's place. */
export class PlaceReader {
  #hasRead = false
  #start = 0
  #next = 0

  /** Records that the place is empty, so every frame that appears later is new. */
  seeNothing(): void {
    this.#hasRead = true
  }

  /** `block` holds the whole place. A place that is being written yields nothing and is read again later. */
  take(block: Buffer): readonly DiskFrame[] {
    if (!isIntact(block)) return []
    const start = block.readUInt32BE(12)
    const first = block.readUIntBE(16, 6)
    const count = block.readUInt16BE(22)
    // Frames found by the first read may be arbitrarily old.
    if (!this.#hasRead) this.#next = first + count
    else if (this.#start !== start) this.#next = 0
    this.#hasRead = true
    this.#start = start
    const frames: DiskFrame[] = []
    for (let [number, at] = [first, headerBytes]; number < first + count; number += 1) {
      const bytes = block.subarray(at + frameHeaderBytes, at + frameHeaderBytes + block.readUInt16BE(at))
      if (number >= this.#next) frames.push({ bytes: Buffer.from(bytes), waits: block[at + 2] === 1 })
      at += frameHeaderBytes + bytes.length
    }
    this.#next = Math.max(this.#next, first + count)
    return frames
  }
}
