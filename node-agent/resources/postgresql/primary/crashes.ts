/**
 * Recognises a primary that PostgreSQL is restarting because one of its processes has crashed (SPEC PG30).
 *
 * The postmaster survives that, ends all sessions and runs crash recovery. It comes back as a standby, like
 * every server of the cluster, and the agent promotes it again.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { type AdjustedInstant, elapsed } from "../../../../protocol/units.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import type { Instance } from "../instance.ts"
import { Activity, runningServer } from "../server.ts"
import { hasRecovered } from "../standby/launch.ts"
import { replayIfAnswered } from "../standby/replay.ts"
import { until } from "../until.ts"
import { limited } from "../verbs.ts"

/**
 * A server that crashes this often in a row, each time within `calmTime` ms of its recovery, has failed. The
 * cause may be its machine, such as a disk that refuses each checkpoint.
 */
const crashesMax = 10
const calmTime = 30_000
/** Time in ms between two logins. Each one that is refused costs two processes and a line in the log. */
const loginPause = 50

export class Crashes {
  readonly #instance: Instance
  #last: { readonly pid: number | undefined; readonly count: number; at: AdjustedInstant } | undefined

  constructor(instance: Instance) {
    this.#instance = instance
  }

  /** For a server that a check has found to be no primary. `promoted` is the PID that the agent promoted. */
  isRecovering(promoted: number | undefined): boolean {
    const server = runningServer(this.#instance.data)
    if (server === undefined || server.pid !== promoted || server.status === "stopping") return false
    // The agent has closed it, for example for a recovery that has failed.
    return this.#instance.settings().phase !== "replica"
  }

  /**
   * Succeeds once the server can be promoted. It fails as soon as a check of a hung server would, unless the
   * recovery makes progress.
   */
  async recover(signal: AbortSignal): Promise<void> {
    const instance = this.#instance
    const { pid } = instance
    instance.change({ phase: "replica", source: "" })
    const last = this.#last
    const isAgain = last !== undefined && last.pid === pid && elapsed(last.at, monotonicNow()) < calmTime
    const crash = { pid, count: isAgain ? last.count + 1 : 1, at: monotonicNow() }
    this.#last = crash
    if (crash.count >= crashesMax) throw new Error(`the server has crashed ${crashesMax} times in a row`)
    instance.options.printed(`a server process has crashed; see ${instance.installation.log}`)
    const time = instance.options.config.monitorTimeout
    const activity = new Activity(instance.data)
    const limit = {
      time,
      reason: `the crash recovery made no progress for ${time} ms (monitor_timeout_ms)`,
      hasProgressed: () => activity.hasProgressed(),
      late: () => instance.close(),
    }
    const isBack = async (): Promise<true | undefined> => {
      if (instance.pid !== pid) throw new Error("the server exited during its crash recovery")
      if ((await replayIfAnswered(instance)) !== undefined || (await hasRecovered(instance))) return true
      return await sleep(loginPause, undefined)
    }
    await instance.waits.during("the crash recovery", () =>
      limited(limit, signal, (own) => until(own, isBack)),
    )
    crash.at = monotonicNow()
  }
}
