/** When a page polls. One that is left open polls less often, because each poll counts towards the quota. */
import type { Live } from "./view.ts"

const idleAfterMs = 600_000

export class Polling {
  readonly #every: number
  readonly #idleEvery: number
  #usedAt: number
  #skipped = 0
  /** How much longer than `every` the page waits for the next poll. */
  #delay = 0

  constructor(live: Live, now: number) {
    this.#every = live.kind === "poll" ? live.every : 0
    this.#idleEvery = live.kind === "poll" ? (live.idleEvery ?? live.every) : 0
    this.#usedAt = now
  }

  noteUse(now: number): void {
    this.#usedAt = now
  }

  /** Must be called once per `every`. */
  isDue(now: number): boolean {
    const interval = now - this.#usedAt < idleAfterMs ? this.#every : this.#idleEvery
    const isDue = (this.#skipped + 1) * this.#every >= interval
    this.#delay = Math.max(interval - this.#every, this.#skipped * this.#every)
    this.#skipped = isDue ? 0 : this.#skipped + 1
    return isDue
  }

  /** A skipped poll does not make the values stale. */
  staleAfter(limit: number | undefined): number | undefined {
    return limit === undefined ? undefined : limit + this.#delay
  }
}
