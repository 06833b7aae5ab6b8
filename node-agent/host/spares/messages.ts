/**
 * Messages between the agent and a spare link process, sent over a socket. Either side may be slow or dead,
 * and the other never waits for it.
 *
 *   offset  bytes
 *        0      2  length of the content
 *        2      1  slot of a frame, 0 for none, 254 if a frame was replaced, 255 for a report as JSON
 *        3         content
 */

/** The settings of a spare link process. */
export interface SpareSetup {
  readonly kind: "serial" | "disk"
  readonly device: string
  /** 0 for a disk. */
  readonly baud: number
  readonly cluster: string
  readonly self: number
  /** The other nodes of the site that use the disk. */
  readonly peers: readonly number[]
  readonly scheduling: "auto" | "none"
}

/** Whether the device works. `reason` is empty if it does. */
export interface SpareReport {
  readonly reason: string
  /** Typical time in ms of a write and a read of a disk. Left out until there are enough of them. */
  readonly accessTime?: number | undefined
}

export type SpareMessage =
  | { readonly kind: "frame"; readonly bytes: Uint8Array; readonly slot: number | undefined }
  | { readonly kind: "report"; readonly report: SpareReport }
  | { readonly kind: "replaced"; readonly slot: number }

const headerBytes = 3
const replacedMark = 254
const reportMark = 255

export function encodeMessage(message: SpareMessage): Buffer {
  if (message.kind === "replaced") return Buffer.from([0, 1, replacedMark, message.slot])
  const isFrame = message.kind === "frame"
  const content = isFrame ? message.bytes : Buffer.from(JSON.stringify(message.report))
  const header = Buffer.alloc(headerBytes)
  header.writeUInt16BE(content.length)
  header[2] = isFrame ? (message.slot ?? 0) : reportMark
  return Buffer.concat([header, content])
}

/** Reassembles messages from chunks of the stream. */
export class MessageReader {
  readonly #received: (message: SpareMessage) => void
  #rest: Buffer = Buffer.alloc(0)

  constructor(received: (message: SpareMessage) => void) {
    this.#received = received
  }

  push(chunk: Buffer): void {
    this.#rest = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
    while (this.#rest.length >= headerBytes) {
      const end = headerBytes + this.#rest.readUInt16BE()
      if (this.#rest.length < end) return
      const mark = this.#rest[2]
      const content = this.#rest.subarray(headerBytes, end)
      this.#rest = this.#rest.subarray(end)
      this.#received(decodeMessage(mark, content))
    }
  }
}

function decodeMessage(mark: number | undefined, content: Buffer): SpareMessage {
  if (mark === replacedMark) return { kind: "replaced", slot: content.readUInt8() }
  if (mark === reportMark)
    return { kind: "report", report: JSON.parse(content.toString("utf8")) as SpareReport }
  return { kind: "frame", bytes: content, slot: mark || undefined }
}
