/**
 * The object's alarm, set to the earliest deadline. It is rescheduled when it must fire earlier, to postpone
 * the check for silent sites (`watch/dead-man.ts`), or if the platform has lost it. An alarm can be lost
 * after a failover or when its handler throws seven times. The next request or the cron trigger then sets it
 * again. Alerts depend on the alarm; leases do not.
 */
import type { WallTime } from "../../protocol/units.ts"
import { wallTime } from "../../protocol/units.ts"
import { readClock } from "../common/clock.ts"
import { exceededLimit } from "../common/quota-error.ts"
import type { PlacedEvent } from "../portable/alerts/incident.ts"
import { newEvent } from "../portable/alerts/new-event.ts"
import { forOtherWork, isDeadMan } from "./watch/dead-man.ts"

export interface AlarmDependencies {
  readonly cluster: () => string
  /** When the alarm next has work to do, given that it is currently set to `armed`. */
  readonly dueAt: (armed?: WallTime) => WallTime | undefined
  /** Counts what the alarm costs: a written row when it is set, a request when it fires. */
  readonly count: (cost: { readonly rowsWritten: number } | { readonly calls: number }, now: WallTime) => void
}

/** The platform promises to fire an alarm within a minute. After that it is considered lost. */
export const overdueMs = 60_000
/** How long the handler waits for the registry. The next alarm, with its pages, waits for the handler. */
export const lingerMs = 1_000
/** Shortest time until the alarm fires. An alarm in the past would fire in a loop. */
const soonestMs = 50
/** A handler run that takes longer is considered hung, and another one may start. */
const runLongestMs = 120_000
/** Each run costs a request and a written row, so a failed run is not retried immediately. */
const soonestAfterFailureMs = 15_000

export class Alarm {
  readonly #storage: DurableObjectStorage
  readonly #dependencies: AlarmDependencies
  /** While the handler runs, the platform reports no alarm. */
  #runningSince: WallTime | undefined
  /** Set after a failure; in memory only. */
  #notBefore = wallTime(0)

  constructor(storage: DurableObjectStorage, dependencies: AlarmDependencies) {
    this.#storage = storage
    this.#dependencies = dependencies
  }

  /** The handler. It catches every error, because the platform removes an alarm after the seventh one. */
  async run(work: () => Promise<void>): Promise<void> {
    this.#runningSince = readClock()
    this.#dependencies.count({ calls: 1 }, this.#runningSince)
    try {
      await work()
    } catch (error) {
      this.#notBefore = wallTime(readClock() + soonestAfterFailureMs)
      this.#logFailure("the alarm failed", error)
    } finally {
      this.#runningSince = undefined
    }
    await this.#arm(await this.#storage.getAlarm())
  }

  /**
   * Sets the alarm if necessary. A failure is only logged, because the caller's answer must not depend on it.
   */
  async keep(): Promise<void> {
    try {
      await this.#arm(await this.#storage.getAlarm())
    } catch (error) {
      this.#logFailure("the alarm could not be set", error)
    }
  }

  /**
   * Like `keep`, but throws if the quota is used up. A keepalive writes nothing else, and its sender must
   * learn that a claim would fail (SPEC W17.6).
   */
  async keepOrRefuse(): Promise<void> {
    try {
      await this.#arm(await this.#storage.getAlarm())
    } catch (error) {
      if (exceededLimit(error) !== undefined) throw error
      this.#logFailure("the alarm could not be set", error)
    }
  }

  /** The time to which the alarm is set. */
  async armed(): Promise<WallTime | undefined> {
    const armed = await this.#storage.getAlarm()
    return armed === null ? undefined : wallTime(armed)
  }

  /** Whether the platform has lost an alarm that should be set. */
  async isLost(): Promise<boolean> {
    const armed = await this.#storage.getAlarm()
    return !this.#isRunning() && isGone(armed, readClock()) && this.#dependencies.dueAt() !== undefined
  }

  async #arm(stored: number | null): Promise<void> {
    const now = readClock()
    const armed = stored === null || isGone(stored, now) ? undefined : wallTime(stored)
    const due = this.#dependencies.dueAt(armed)
    // A running handler sets the alarm when it finishes.
    if (due === undefined || this.#isRunning()) return
    const soonest = wallTime(Math.max(now + soonestMs, this.#notBefore))
    const at = due >= soonest ? due : forOtherWork(soonest)
    // An alarm for other work may fire early and is then rescheduled. The dead man's alarm must not.
    if (armed !== undefined && (armed === at || (armed < at && !isDeadMan(armed)))) return
    this.#dependencies.count({ rowsWritten: 1 }, now)
    await this.#storage.setAlarm(at)
  }

  #isRunning(): boolean {
    return this.#runningSince !== undefined && readClock() - this.#runningSince < runLongestMs
  }

  #logFailure(message: string, error: unknown): void {
    console.error({ message, cluster: this.#dependencies.cluster(), error: String(error) })
  }
}

function isGone(armed: number | null, now: WallTime): boolean {
  return armed === null || now - armed > overdueMs
}

/** Reports that the alarm was lost. */
export function alarmLost(now: WallTime): PlacedEvent {
  return newEvent("witness-alarm-lost", now, {
    subject: "object",
    at: now,
    detail: "the platform lost the alarm that detects silent sites and sends notifications",
  })
}
