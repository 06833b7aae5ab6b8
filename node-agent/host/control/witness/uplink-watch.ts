/**
 * Watches whether this node reaches the witness while it has nothing to post (SPEC W17). A connection
 * without a request costs nothing at the witness. Only changes are reported, and a failure when a second
 * attempt has failed as well.
 */
import { type Millis, millis } from "../../../../protocol/units.ts"

export interface UplinkWatchOptions {
  /** Tries the way to the witness. Resolves with the problem; `undefined` if there is none. */
  readonly attempt: (patience: Millis) => Promise<string | undefined>
  readonly report: (problem: string | undefined) => void
}

/** Two failed attempts, with their patience and the pause, take less than a minute from the loss on. */
const every = millis(30_000)
const patience = millis(5_000)
const pauseAfterFailure = millis(5_000)

export class UplinkWatch {
  readonly #options: UplinkWatchOptions
  #timer: NodeJS.Timeout | undefined
  #failures = 0
  /** `unknown`: the next result is reported in any case. */
  #reported: "unknown" | "reached" | "lost" = "unknown"
  #isClosed = false

  constructor(options: UplinkWatchOptions) {
    this.#options = options
  }

  start(): void {
    this.#next(pauseAfterFailure)
  }

  /** A post of this node was answered, which says more than a connection. */
  answered(): void {
    this.#failures = 0
    this.#reported = "reached"
    this.#next(every)
  }

  /** A post of this node failed. The agent knows that, and has to hear when the way is open again. */
  failed(): void {
    if (this.#reported !== "unknown") this.#next(pauseAfterFailure)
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
    const problem = await this.#options.attempt(patience)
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
