/**
 * Sends heartbeats to an external monitoring service (SPEC A17). They come from the alarm handler that does
 * the object's other work, so they prove that the object wakes up and works. No heartbeats are sent while all
 * receivers are failing. When they stop, the external service pages.
 */
import type { WallTime } from "../../protocol/units.ts"
import { wallTime } from "../../protocol/units.ts"
import { readClock } from "../common/clock.ts"
import { userAgent } from "../portable/alerts/receivers/kind.ts"
import type { AlertSecrets } from "../portable/alerts/rules/rules.ts"
import type { TargetPolicy } from "../portable/alerts/target.ts"
import type { Counter } from "../storage/counters.ts"
import { attempt } from "./notify.ts"

const timeoutMs = 10_000

export interface HeartbeatDependencies {
  readonly cluster: () => string
  /** When the last heartbeat was due. The object hibernates between two of them. */
  readonly lastAt: Counter<WallTime>
  readonly target: () => Promise<AlertSecrets["heartbeat"]>
  readonly policy: () => TargetPolicy
  /** Whether at least one receiver is working. */
  readonly isHeard: () => boolean
  /** Called after each ping, with the reason if it failed. */
  readonly pinged: (failure: string | undefined) => void
  /** Called when `nextAt` may have changed. */
  readonly changed: () => void
}

export class Heartbeat {
  readonly #dependencies: HeartbeatDependencies
  /** In ms; `undefined` if there is no external monitoring service. */
  #every: number | undefined
  #lastAt: WallTime | undefined
  #underWay: Promise<void> | undefined

  constructor(dependencies: HeartbeatDependencies) {
    this.#dependencies = dependencies
  }

  /** Reads the schedule from storage. A clock that was set back must not postpone the next heartbeat. */
  load(every: number | undefined, now: WallTime): void {
    this.#every = every
    const stored = every === undefined ? undefined : this.#dependencies.lastAt.read()
    this.#lastAt = stored !== undefined && stored <= now ? stored : undefined
  }

  /** Starts a new schedule, with a heartbeat that is due at once. */
  restart(every: number | undefined): void {
    this.#dependencies.lastAt.remove()
    this.#every = every
    this.#lastAt = undefined
  }

  /** Settles when the request in flight has finished; `undefined` if there is none. */
  get underWay(): Promise<void> | undefined {
    return this.#underWay
  }

  nextAt(): WallTime | undefined {
    if (this.#every === undefined || this.#underWay !== undefined) return undefined
    return wallTime((this.#lastAt ?? 0) + this.#every)
  }

  /** Sends a heartbeat if one is due. Returns the number of requests started. */
  start(): number {
    const now = readClock()
    const next = this.nextAt()
    if (next === undefined || next > now) return 0
    this.#lastAt = now
    this.#dependencies.lastAt.store(now)
    if (!this.#dependencies.isHeard()) {
      logFailure(this.#dependencies.cluster(), "not sent, because all receivers are failing")
      return 0
    }
    const beat = this.#beat().finally(() => {
      this.#underWay = undefined
      this.#dependencies.changed()
    })
    this.#underWay = beat
    return 1
  }

  async #beat(): Promise<void> {
    const { cluster, target, policy, pinged } = this.#dependencies
    try {
      const to = await target()
      if (to === undefined) return
      const request = {
        method: to.method ?? "POST",
        url: to.url,
        headers: { "user-agent": userAgent },
        body: "",
      }
      const answer = await attempt(request, { policy: policy(), timeoutMs })
      // The runtime's error may quote the URL, which is a secret.
      if (answer.kind === "failed") pinged(answer.reason.replaceAll(new URL(to.url).href, "the URL"))
      else pinged(answer.status < 300 ? undefined : `status ${answer.status} to ${request.method}`)
    } catch (error) {
      // The address is encrypted, and the key for it is missing or wrong.
      logFailure(cluster(), String(error))
    }
  }
}

/** Logging is enough, because the monitoring service pages when the heartbeats stop. */
function logFailure(cluster: string, reason: string): void {
  console.warn({ message: "the heartbeat failed", cluster, reason })
}
