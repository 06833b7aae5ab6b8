/** Splits the byte stream of a connection into messages. Bytes arrive in chunks of any size. */
import { joinBytes } from "../../../protocol/bytes.ts"
import { messageBytesMax } from "./answers.ts"

export interface Frame {
  readonly type: number
  readonly body: Uint8Array
}

const headerBytes = 6

export class FrameReader {
  #rest: Uint8Array = new Uint8Array(0)

  /** Appends received bytes. */
  add(bytes: Uint8Array): void {
    this.#rest = this.#rest.length === 0 ? bytes : joinBytes(this.#rest, bytes)
  }

  /** The next complete message, if there is one. `too-long`: no corosync-qdevice sends such a message. */
  next(): Frame | "too-long" | undefined {
    const rest = this.#rest
    if (rest.length < headerBytes) return undefined
    const header = new DataView(rest.buffer, rest.byteOffset, headerBytes)
    const end = headerBytes + header.getUint32(2)
    if (end > messageBytesMax) return "too-long"
    if (rest.length < end) return undefined
    this.#rest = rest.subarray(end)
    return { type: header.getUint16(0), body: rest.slice(headerBytes, end) }
  }

  /** Takes the bytes that are not part of a message yet, for example the start of a TLS handshake. */
  takeRest(): Uint8Array {
    const rest = this.#rest
    this.#rest = new Uint8Array(0)
    return rest
  }
}
