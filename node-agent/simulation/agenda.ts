/**
 * Tasks scheduled in true time. Tasks that are due at the same time run in the order in which they were
 * added.
 */
interface Due {
  readonly at: number
  readonly run: () => void
}

export class Agenda {
  readonly #due: Due[] = []

  /** When the next task is due; infinity if there is none. */
  get next(): number {
    return this.#due[0]?.at ?? Number.POSITIVE_INFINITY
  }

  add(at: number, run: () => void): void {
    let index = this.#due.length
    while (index > 0 && (this.#due[index - 1]?.at ?? 0) > at) index -= 1
    if (index === this.#due.length) this.#due.push({ at, run })
    else this.#due.splice(index, 0, { at, run })
  }

  runNext(): void {
    this.#due.shift()?.run()
  }
}
