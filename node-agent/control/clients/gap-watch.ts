/** Measures how long a service does not answer during a switchover. */

/** In ms. */
const interval = 100
/** In ms. A watch ends by itself, because the command that began it may be killed. */
const lifetime = 300_000

export class GapWatch {
  readonly #timer: NodeJS.Timeout
  readonly #tryOnce: () => Promise<boolean>
  /** When the last attempt that was answered began. */
  #answeredAt: number | undefined
  #longest = 0
  #hasExpired = false

  /** `tryOnce` resolves with whether the service answered. */
  constructor(tryOnce: () => Promise<boolean>) {
    const deadline = performance.now() + lifetime
    this.#tryOnce = tryOnce
    this.#timer = setInterval(() => {
      this.#hasExpired = performance.now() > deadline
      if (this.#hasExpired) this.cancel()
      else void this.attempt()
    }, interval).unref()
  }

  async attempt(): Promise<boolean> {
    const began = performance.now()
    if (!(await this.#tryOnce().catch(() => false))) return false
    this.#longest = Math.max(this.#longest, performance.now() - (this.#answeredAt ?? began))
    this.#answeredAt = Math.max(this.#answeredAt ?? began, began)
    return true
  }

  cancel(): void {
    clearInterval(this.#timer)
  }

  /** The longest time between two answers in ms. Undefined if the service does not answer now. */
  async end(): Promise<number | undefined> {
    this.cancel()
    return !this.#hasExpired && (await this.attempt()) ? Math.ceil(this.#longest) : undefined
  }
}
