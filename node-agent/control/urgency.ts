/**
 * Lends the control process real-time priority while it prepares, starts or stops a service (SPEC H11.5). At
 * normal priority it waits for its turn on a busy machine, which can take longer than a whole lease.
 *
 * The real-time process takes the priority back, so a control process that is busy or hangs cannot keep it.
 */

/** In ms. Enough to start the virtual IPs of 32 services. */
const slice = 100
/** At most this many slices begin within `period` ms. */
const slicesMax = 3
const period = 1_000

export class Urgency {
  readonly #setUrgent: (isUrgent: boolean) => void
  #timer: NodeJS.Timeout | undefined
  #isWanted = false
  /** When the latest slices began. */
  #begun: readonly number[] = []

  constructor(setUrgent: (isUrgent: boolean) => void) {
    this.#setUrgent = setUrgent
  }

  /** Call before the order is written, so that the process wakes up with the priority. */
  request(): void {
    if (this.#timer !== undefined) this.#isWanted = true
    else if (this.#beginSlice()) this.#setUrgent(true)
  }

  /** Call when the process has exited, because its id may be reused. */
  close(): void {
    clearTimeout(this.#timer)
  }

  #beginSlice(): boolean {
    const now = performance.now()
    this.#begun = this.#begun.filter((at) => now - at < period)
    if (this.#begun.length >= slicesMax) return false
    this.#begun = [...this.#begun, now]
    this.#timer = setTimeout(() => this.#endSlice(), slice).unref()
    return true
  }

  #endSlice(): void {
    const isWanted = this.#isWanted
    this.#timer = undefined
    this.#isWanted = false
    if (!isWanted || !this.#beginSlice()) this.#setUrgent(false)
  }
}
