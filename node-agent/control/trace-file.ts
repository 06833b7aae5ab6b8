/**
 * Appends trace lines to a file. The buffer for a slow disk is limited; further lines are dropped and
 * counted. After an error, for example on a full disk, the file is reopened periodically.
 */
import { createWriteStream, type WriteStream } from "node:fs"
import type { AdjustedInstant } from "../../protocol/units.ts"
import { elapsed } from "../../protocol/units.ts"
import { monotonicNow } from "../host/kernel/clock.ts"

const waitingBytesMax = 4 * 1024 * 1024
/** Time in ms between an error and the next attempt. */
const retryDelay = 10_000

export class TraceFile {
  readonly #path: string
  readonly #failed: (reason: string) => void
  readonly #retryDelay: number
  #stream: WriteStream
  #dropped = 0
  #brokenAt: AdjustedInstant | undefined
  #reported = ""

  /** `failed` is called when the reason differs from the last one. */
  constructor(path: string, failed: (reason: string) => void, delay = retryDelay) {
    this.#path = path
    this.#failed = failed
    this.#retryDelay = delay
    this.#stream = this.#open()
  }

  /** One or more lines, without the last line break. */
  append(text: string): void {
    this.#openAgain()
    if (this.#brokenAt !== undefined || this.#stream.writableLength > waitingBytesMax) {
      this.#dropped += text.split("\n").length
      return
    }
    if (this.#dropped > 0) {
      this.#stream.write(`${JSON.stringify({ dropped: this.#dropped })}\n`)
      this.#dropped = 0
    }
    this.#stream.write(`${text}\n`)
  }

  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#stream.on("close", resolve)
      this.#stream.end()
      if (this.#brokenAt !== undefined || this.#stream.closed) resolve()
    })
  }

  #open(): WriteStream {
    const stream = createWriteStream(this.#path, { flags: "a", mode: 0o600 })
    stream.on("error", ({ message }) => {
      this.#brokenAt = monotonicNow()
      if (message !== this.#reported) this.#failed(message)
      this.#reported = message
    })
    return stream
  }

  #openAgain(): void {
    if (this.#brokenAt === undefined || elapsed(this.#brokenAt, monotonicNow()) < this.#retryDelay) return
    this.#brokenAt = undefined
    this.#stream = this.#open()
  }
}
