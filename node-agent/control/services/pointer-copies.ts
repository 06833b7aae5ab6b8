/**
 * Watches the copies from which clients read a pointer, such as secondary name servers (SPEC DN6). It runs
 * beside the pointer's other verbs, because a silent copy must not hold up a repair.
 */
import { type AdjustedInstant, elapsed } from "../../../protocol/units.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"

/** Times are in ms. */
interface CopyWatchOptions {
  /** See `Pointer.staleCopies`. */
  readonly find: (signal: AbortSignal) => Promise<string | undefined>
  readonly interval: number
  /** How long copies may take to follow a change. */
  readonly grace: number
  readonly changed: () => void
}

/** While a copy is stale, it is asked this many times in each grace period. */
const looksPerGrace = 3

export class CopyWatch {
  readonly #options: CopyWatchOptions
  #lag: string | undefined
  #staleSince: AdjustedInstant | undefined
  #look = new AbortController()
  #timer: NodeJS.Timeout | undefined

  constructor(options: CopyWatchOptions) {
    this.#options = options
    this.#lookIn(0)
  }

  /** Describes the copies that have been stale for longer than the grace period. */
  get lag(): string | undefined {
    return this.#lag
  }

  /** The pointer has probably changed. */
  lookSoon(): void {
    if (this.#staleSince === undefined) this.#lookIn(this.#options.grace / looksPerGrace)
  }

  close(): void {
    clearTimeout(this.#timer)
    this.#look.abort()
  }

  #lookIn(delay: number): void {
    this.close()
    this.#look = new AbortController()
    this.#timer = setTimeout(() => void this.#compare(this.#look.signal), delay)
  }

  async #compare(signal: AbortSignal): Promise<void> {
    const { find, interval, grace, changed } = this.#options
    // If the original cannot be read, checks and probes report that, and the last finding stands.
    const stale = await find(signal).catch(() => this.#lag)
    if (signal.aborted) return
    const now = monotonicNow()
    this.#staleSince = stale === undefined ? undefined : (this.#staleSince ?? now)
    this.#lag = elapsed(this.#staleSince ?? now, now) >= grace ? stale : undefined
    this.#lookIn(stale === undefined ? Math.max(interval, grace / looksPerGrace) : grace / looksPerGrace)
    changed()
  }
}
