/**
 * Recognizes datagrams that could continue a session: their cleartext header (protocol/frames/datagram.ts)
 * matches the last accepted frame's, except for a slightly higher counter.
 *
 * The same test is available as a kernel filter. It does not authenticate the sender; only the seal does.
 */
import { headerBytes } from "../../../protocol/frames/datagram.ts"
import { decide, type FilterProgram, passBetween, passNone, word } from "./socket-filter.ts"

/**
 * Offsets of the kind and of the counter's low half in the cleartext header. The bytes before the latter are
 * constant within a session.
 */
const kindAt = 3
const sealed = 2
const counterAt = 28
/** How far the counter may advance: at least two seconds' worth of frames to one peer. */
const ahead = 256
const counterMax = 0xffff_ffff

export class Continuation {
  /** The last accepted header. Initially all zeros, which matches no real header. */
  readonly #last = Buffer.alloc(headerBytes)

  /** Records an accepted datagram as the latest of its session. */
  follow(datagram: Uint8Array): void {
    if (datagram[kindAt] === sealed) this.#last.set(datagram.subarray(0, headerBytes))
  }

  includes(datagram: Uint8Array): boolean {
    if (datagram.length < headerBytes) return false
    const header = Buffer.from(datagram.buffer, datagram.byteOffset, headerBytes)
    const counter = header.readUInt32BE(counterAt)
    return (
      counter > this.#counter &&
      counter <= this.#counterMost &&
      header.compare(this.#last, 0, counterAt, 0, counterAt) === 0
    )
  }

  program(): FilterProgram {
    const conditions = Array.from({ length: counterAt / 4 }, (_, index) => {
      return { load: word(4 * index), value: this.#last.readUInt32BE(4 * index) }
    })
    return decide(conditions, passBetween(word(counterAt), this.#counter, this.#counterMost), passNone)
  }

  get #counter(): number {
    return this.#last.readUInt32BE(counterAt)
  }

  get #counterMost(): number {
    return Math.min(this.#counter + ahead, counterMax)
  }
}
