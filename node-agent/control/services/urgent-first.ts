/**
 * Lets orders to prepare, start and stop a service overtake log lines, trace and state. These arrive in the
 * same chunk, and clients would wait while they are handled. All other messages keep their order.
 */
import type { ControlEffect, ToControl } from "../messages.ts"

const deferred: readonly ToControl["kind"][] = ["log", "trace", "state"]
const urgent: readonly ControlEffect["kind"][] = ["prepare-service", "start-service", "stop-service"]

export class UrgentFirst {
  readonly #handle: (message: ToControl) => void
  readonly #waiting: ToControl[] = []

  constructor(handle: (message: ToControl) => void) {
    this.#handle = handle
  }

  push(message: ToControl): void {
    if (deferred.includes(message.kind)) {
      if (this.#waiting.push(message) === 1) setImmediate(() => this.flush())
      return
    }
    if (message.kind !== "effect" || !urgent.includes(message.effect.kind)) this.flush()
    this.#handle(message)
  }

  flush(): void {
    for (const message of this.#waiting.splice(0)) this.#handle(message)
  }
}
