/**
 * Stops services and clones that a live change has removed or replaced (SPEC H21). The core no longer has
 * their old configuration, so failed stops are retried here.
 */

import { setTimeout as sleep } from "node:timers/promises"
import type { ServiceName } from "../../../../protocol/units.ts"
import type { FailedStop } from "../../../status/report/answer.ts"
import type { ControlEvent } from "../../messages.ts"
import type { ServiceRunner } from "../service.ts"

/** Delay in ms before a failed stop is retried. It doubles up to the maximum. */
const waitMin = 500
const waitMax = 5_000

export class OldServices {
  readonly #emit: (event: ControlEvent) => void
  readonly #failed = new Map<ServiceRunner, FailedStop>()
  readonly #ending = new AbortController()

  constructor(emit: (event: ControlEvent) => void) {
    this.#emit = emit
  }

  get failedStops(): readonly FailedStop[] {
    return [...this.#failed.values()]
  }

  /** Returns when the service has stopped, or after `end`. */
  async stop(runner: ServiceRunner): Promise<void> {
    const { signal } = this.#ending
    const service = runner.name
    let wait = waitMin
    let isGivenUp = false
    await runner.shutDown(async (reason) => {
      this.#failed.set(runner, { service, reason })
      this.#emit({ kind: "former-service-told", service, failure: reason })
      isGivenUp = signal.aborted
      if (isGivenUp) return false
      await sleep(wait, undefined, { signal }).catch(() => undefined)
      wait = Math.min(2 * wait, waitMax)
      return true
    })
    if (!isGivenUp && this.#failed.delete(runner))
      this.#emit({ kind: "former-service-told", service, failure: undefined })
  }

  /** An operator ran `service cleanup` on this node (SPEC H7.1). */
  confirmStopped(service: ServiceName): void {
    for (const runner of this.#failed.keys()) if (runner.name === service) runner.confirmStopped()
  }

  /** The process is exiting, so each stop is retried at most once more. */
  end(): void {
    this.#ending.abort()
  }
}
