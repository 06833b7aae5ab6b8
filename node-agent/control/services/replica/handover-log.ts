/**
 * Logs why the cluster holds up the start or the switchover of a service with replicas, once that has taken
 * a second (SPEC RS30.1). The sentence is the reason that the status shows.
 */
import { type AdjustedInstant, elapsed } from "../../../../protocol/units.ts"
import type { Reason } from "../../../core/service/coordinator/reasons.ts"
import { shownAfter } from "../../../resources/waits.ts"
import type { ServiceEntry } from "../../../status/report/status.ts"

/** The reasons that end without an operator. The others are decisions, or raise an event of their own. */
const passing: readonly Reason["code"][] = [
  "awaiting-replica",
  "preparing-switchover",
  "stops-after",
  "stopping",
  "stop-unconfirmed",
  "ticket-moving",
  "awaiting-sites",
  "awaiting-positions",
  "awaiting-checks",
  "awaiting-lease-expiry",
  "fencing",
  "starts-after",
  "starting",
]

export class HandoverLog {
  readonly #log: (text: string) => void
  #wait: { readonly reason: string; readonly since: AdjustedInstant; isLogged: boolean } | undefined

  constructor(log: (text: string) => void) {
    this.#log = log
  }

  /** Takes the service's entry of each status, which is at least one a second. */
  see(service: Pick<ServiceEntry, "reason" | "reason_code"> | undefined, now: AdjustedInstant): void {
    const reason = passing.some((code) => code === service?.reason_code) ? service?.reason : undefined
    if (reason !== this.#wait?.reason)
      this.#wait = reason === undefined ? undefined : { reason, since: now, isLogged: false }
    if (this.#wait?.isLogged !== false || elapsed(this.#wait.since, now) < shownAfter) return
    this.#wait.isLogged = true
    this.#log(`the service is held up: ${reason}`)
  }
}
