/**
 * Batches trace lines for the control process. Steps come in bursts, several per token rotation, and each
 * message wakes that process, so the lines of a burst are sent together.
 *
 * A step that does more than maintain the ring and the rights is sent immediately. If an agent is killed
 * right after it gives up a right, its trace therefore shows that.
 */
import type { NodeEffect } from "../core/step/effects.ts"
import { isRoutine } from "../host/flight/step-log.ts"

/** Maximum time in ms that a line is buffered. */
export const traceDelay = 25
/** Limit for the buffered lines, far below the maximum message size (`lineCharactersMax`). */
const charactersMax = 100_000

export class TraceBatch {
  readonly #send: (text: string) => void
  #waiting: string[] = []
  #characters = 0
  #timer: NodeJS.Timeout | undefined

  /** `send` gets one or more lines, without the last line break. */
  constructor(send: (text: string) => void) {
    this.#send = send
  }

  add(lines: readonly string[], effects: readonly NodeEffect[]): void {
    this.#waiting.push(...lines)
    for (const line of lines) this.#characters += line.length
    if (this.#characters > charactersMax || !effects.every(isRoutine)) this.flush()
    else this.#timer ??= setTimeout(() => this.flush(), traceDelay)
  }

  flush(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#waiting.length > 0) this.#send(this.#waiting.join("\n"))
    this.#waiting = []
    this.#characters = 0
  }
}
