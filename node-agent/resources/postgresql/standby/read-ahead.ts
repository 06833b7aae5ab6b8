/**
 * Reads the settings for a primary's next start just before its switchover, while it still accepts writes.
 * Reading them takes one process for each, which is most of the time of a start. And the successor
 * acknowledges nothing until the old primary follows it, because that node stays in the in-sync set.
 */
import { type AdjustedInstant, elapsed } from "../../../../protocol/units.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import { settingsInFiles } from "../adoption/server-settings.ts"
import { hasUntilRestart } from "../adoption/until-restart.ts"
import type { Instance } from "../instance.ts"
import { consulted, type Settings } from "../settings.ts"

/**
 * Time in ms for which the values are used. An edit of the files in that time counts as one just after the
 * start. No setting that protects writes depends on it: the files only choose among the allowed values.
 */
const validFor = 5_000

export class ReadAhead {
  readonly #instance: Instance
  #read: { readonly values: Settings; readonly at: AdjustedInstant } | undefined

  constructor(instance: Instance) {
    this.#instance = instance
  }

  async read(): Promise<void> {
    this.#read = undefined
    // The start removes those lines before it reads the files.
    if (hasUntilRestart(this.#instance)) return
    const at = monotonicNow()
    this.#read = { values: await settingsInFiles(this.#instance, consulted), at }
  }

  /** Serves one start, so that a second attempt sees corrected files. */
  take(): Settings | undefined {
    const read = this.#read
    this.#read = undefined
    return read !== undefined && elapsed(read.at, monotonicNow()) < validFor ? read.values : undefined
  }
}
