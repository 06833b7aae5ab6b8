/**
 * Frames on a serial line (SPEC SL6).
 *
 * A frame is split into pieces, so that an urgent frame waits for at most one piece of another. A zero byte
 * ends each piece and never occurs inside one, so the receiver resynchronizes after noise. Source: COBS
 * (Cheshire, Baker, "Consistent Overhead Byte Stuffing", IEEE/ACM Transactions on Networking 7(2), 1999). The
 * seal authenticates a frame. The checksum only detects corruption, so that it is not taken for an attack.
 *
 *   offset  bytes
 *        0      1  number of the frame, wraps around
 *        1      1  number of the piece; the highest bit marks the last one
 *        2         up to 128 bytes of the frame, followed by its CRC-32
 */
import { crc32 } from "node:zlib"
import { datagramBytesMax } from "../../../protocol/frames/frame.ts"

const pieceBytes = 128
const checksumBytes = 4
const lastPiece = 0x80
/** Longer than any encoded piece. A longer run without a terminator is noise. */
const codedMax = pieceBytes + 8
/** Maximum number of frames in flight. An urgent frame may interrupt another one. */
const framesMax = 4
/** Maximum number of queued frames without a slot. */
const deferrableMax = 64

interface Waiting {
  readonly id: number
  readonly slot: number | undefined
  readonly bytes: Buffer
  sent: number
}

/**
 * Frames queued for the line. The shortest frame with a slot goes first. A new frame replaces an outdated one
 * with the same slot, unless transmission of that one has already started.
 */
export class SerialQueue {
  #waiting: readonly Waiting[] = []
  #next = 0

  /** Returns the number of queued frames that this one replaces. */
  add(frame: Uint8Array, slot: number | undefined): number {
    const checksum = Buffer.alloc(checksumBytes)
    checksum.writeUInt32BE(crc32(frame))
    const added = { id: this.#next, slot, bytes: Buffer.concat([frame, checksum]), sent: 0 }
    this.#next = (this.#next + 1) & 0xff
    const deferrable = this.#waiting.filter((each) => each.slot === undefined)
    const outdated =
      slot === undefined
        ? deferrable.slice(0, -deferrableMax + 1)
        : this.#waiting.filter((each) => each.slot === slot && each.sent === 0)
    this.#waiting = [...this.#waiting.filter((each) => !outdated.includes(each)), added]
    return outdated.length
  }

  /** Returns the next encoded piece, or undefined if the queue is empty. */
  take(): Buffer | undefined {
    const urgent = this.#waiting.filter(({ slot }) => slot !== undefined)
    const [first, ...others] = urgent.length > 0 ? urgent : this.#waiting
    if (first === undefined) return undefined
    const left = ({ bytes, sent }: Waiting): number => bytes.length - sent
    const chosen = others.reduce((best, each) => (left(each) < left(best) ? each : best), first)
    const { id, bytes, sent } = chosen
    chosen.sent = Math.min(sent + pieceBytes, bytes.length)
    const isLast = chosen.sent === bytes.length
    if (isLast) this.#waiting = this.#waiting.filter((each) => each !== chosen)
    const head = Buffer.from([id, sent / pieceBytes + (isLast ? lastPiece : 0)])
    return encodeCobs(Buffer.concat([head, bytes.subarray(sent, chosen.sent)]))
  }
}

/** Extracts frames from the received bytes. */
export class SerialReader {
  readonly #received: (frame: Buffer) => void
  readonly #frames = new Map<number, Buffer[]>()
  #rest: Buffer = Buffer.alloc(0)
  /** Number of pieces and frames that arrived corrupted. */
  damaged = 0

  constructor(received: (frame: Buffer) => void) {
    this.#received = received
  }

  push(chunk: Buffer): void {
    this.#rest = Buffer.concat([this.#rest, chunk])
    for (let end = this.#rest.indexOf(0); end !== -1; end = this.#rest.indexOf(0)) {
      const piece = this.#rest.subarray(0, end)
      this.#rest = this.#rest.subarray(end + 1)
      if (piece.length > 0) this.#take(piece)
    }
    if (this.#rest.length > codedMax) this.#rest = this.#rest.subarray(-codedMax)
  }

  #take(piece: Buffer): void {
    const plain = decodeCobs(piece)
    const [id = 0, number = 0] = plain ?? []
    const pieces = number % lastPiece === 0 ? [] : this.#frames.get(id)
    this.#frames.delete(id)
    if (plain === undefined || plain.length < 3 || pieces?.length !== number % lastPiece) {
      this.damaged += 1
      return
    }
    pieces.push(plain.subarray(2))
    if (number >= lastPiece) return this.#finish(Buffer.concat(pieces))
    this.#frames.set(id, pieces)
    for (const old of [...this.#frames.keys()].slice(0, -framesMax)) this.#frames.delete(old)
  }

  #finish(bytes: Buffer): void {
    const frame = bytes.subarray(0, -checksumBytes)
    const isWhole = bytes.length > checksumBytes && frame.length <= datagramBytesMax
    if (isWhole && crc32(frame) === bytes.readUInt32BE(frame.length)) this.#received(frame)
    else this.damaged += 1
  }
}

/** Replaces each zero byte with the distance to the next. Pieces are shorter than the maximum distance. */
function encodeCobs(plain: Buffer): Buffer {
  const result = Buffer.alloc(plain.length + 2)
  let mark = 0
  plain.forEach((byte, index) => {
    const at = index + 1
    result[at] = byte
    if (byte !== 0) return
    result[mark] = at - mark
    mark = at
  })
  result[mark] = plain.length + 1 - mark
  return result
}

/** Returns undefined if the distances lead past the end. */
function decodeCobs(piece: Buffer): Buffer | undefined {
  const result = Buffer.from(piece.subarray(1))
  let mark = 0
  for (let next = piece[0] ?? 0; mark + next < piece.length; next = piece[mark] ?? 0) {
    mark += next
    result[mark - 1] = 0
  }
  return mark + (piece[mark] ?? 0) === piece.length ? result : undefined
}
