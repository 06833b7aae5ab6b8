/**
 * Checks whether this node can reach the witness while it has nothing to post (SPEC W17). Only changes
 * are reported, and a failure only after a second attempt has failed too.
 */
import { type Millis, millis } from "../../../protocol/units.ts"

export interface UplinkWatchOptions {
  /** Tests the path to the witness. Resolves with the problem, or `undefined` on success. */
  readonly attempt: (timeout: Millis) => Promise<string | undefined>
  readonly report: (problem: string | undefined) => void
}

/** With these intervals and timeouts, two failed attempts detect an outage in less than a minute. */
const every = millis(30_000)
const timeout = millis(5_000)
const pauseAfterFailure = millis(5_000)

export class UplinkWatch {
  readonly #options: UplinkWatchOptions
  #timer: NodeJS.Timeout | undefined
  #failures = 0
  /** `unknown`: the next result is reported in any case. */
  #reported: "unknown" | "reached" | "lost" = "unknown"
  #hasPostFailed = false
  #isClosed = false

  constructor(options: UplinkWatchOptions) {
    this.#options = options
  }

  start(): void {
    this.#next(pauseAfterFailure)
  }

  /** A post was answered, which proves more than a connection does. */
  answered(): void {
    this.#failures = 0
    this.#hasPostFailed = false
    this.#reported = "reached"
    this.#next(every)
  }

  /** A post failed. The core knows that, and must be notified when the witness is reachable again. */
  failed(): void {
    // Repeated posts test the path themselves, and each check may cost a request.
    if (this.#reported !== "unknown" && !this.#hasPostFailed) this.#next(pauseAfterFailure)
    this.#hasPostFailed = true
    this.#reported = "unknown"
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  #next(pause: Millis): void {
    clearTimeout(this.#timer)
    if (!this.#isClosed) this.#timer = setTimeout(() => void this.#look(), pause)
  }

  async #look(): Promise<void> {
    const problem = await this.#options.attempt(timeout)
    if (this.#isClosed) return
    this.#failures = problem === undefined ? 0 : this.#failures + 1
    this.#next(this.#failures === 1 ? pauseAfterFailure : every)
    if (this.#failures === 1) return
    const result = problem === undefined ? "reached" : "lost"
    if (result === this.#reported) return
    this.#reported = result
    this.#options.report(problem)
  }
}
