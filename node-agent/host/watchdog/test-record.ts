/**
 * `watchdog-test.json` records whether this machine's watchdog has reset it in a test (SPEC WD9).
 *
 * Nothing can be written at the reset. So the agent keeps storing how long the machine has survived since the
 * last feed, and the agent of the next boot takes the last value as the time to the reset.
 */

import { uptime } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { parseJson } from "../../../protocol/json.ts"
import { tryOr } from "../../../protocol/result.ts"
import type { Millis } from "../../../protocol/units.ts"
import { firesWithin } from "../../../protocol/watchdog.ts"
import type { WatchdogTest } from "../../status/report/host-status.ts"
import { replaceFile } from "../files/replace.ts"
import { wallNow } from "../kernel/clock.ts"
import {
  bootId,
  type MachineIdentity,
  machineDifference,
  readMachineIdentity,
} from "../kernel/machine-identity.ts"
import { readOptional } from "../kernel/optional-files.ts"

interface Stored {
  readonly machine: MachineIdentity
  readonly device: string
  readonly identity: string
  /** The boot in which the file was written. */
  readonly boot: string
  readonly last?: WatchdogTest | undefined
  /** A test in progress, with the result that a reset would give it. */
  readonly running?: WatchdogTest | undefined
}

export interface Boot {
  readonly machine: MachineIdentity
  readonly id: string
  /** Wall time in ms. */
  readonly at: number
}

const thisBoot = (): Boot => ({
  machine: readMachineIdentity(),
  id: bootId(),
  at: wallNow() - uptime() * 1000,
})

/** In ms. This is also the precision of the measured time. */
const writeInterval = 200
/** 30 min, for slow firmware. A later boot is not taken to be the watchdog's work. */
const bootWithin = 1_800_000

export class TestRecord {
  /** Undefined if this device has not been tested on this machine. */
  last: WatchdogTest | undefined
  readonly #path: string
  readonly #subject: Stored
  readonly #settled: Promise<void> | undefined

  /** Reads the record, and concludes a test that was in progress. */
  constructor(directory: string, device: string, identity: string, boot = thisBoot()) {
    this.#path = join(directory, "watchdog-test.json")
    this.#subject = { machine: boot.machine, device, identity, boot: boot.id }
    const stored = parseJson<Stored>(readOptional(this.#path) ?? "")
    if (stored?.device !== device || stored.identity !== identity) return
    // A damaged record counts as none.
    this.last = tryOr(() => resultOf(stored, boot), undefined)
    if (stored.running !== undefined) this.#settled = this.#store().catch(() => undefined)
  }

  /**
   * Calls `starve` for the last feed. Returns only if the machine survives or `signal` aborts the test.
   * Rejects if the record cannot be written.
   */
  async measure(timeout: Millis, starve: () => void, signal: AbortSignal): Promise<void> {
    await this.#settled
    await this.#store()
    if (signal.aborted) return
    starve()
    const from = performance.now()
    try {
      while (!signal.aborted) {
        const times = {
          at: wallNow(),
          timeout_s: timeout / 1000,
          after_ms: Math.round(performance.now() - from),
        }
        if (times.after_ms > firesWithin(timeout)) {
          this.last = { result: "failed", ...times }
          return
        }
        await this.#store({ result: "passed", ...times })
        await sleep(writeInterval)
      }
    } finally {
      await this.#store()
    }
  }

  #store(running?: WatchdogTest): Promise<void> {
    const stored: Stored = { ...this.#subject, last: this.last, running }
    return replaceFile(this.#path, `${JSON.stringify(stored)}\n`, { mode: 0o600, survives: "replacement" })
  }
}

function resultOf({ machine, last, running, boot: written }: Stored, boot: Boot): WatchdogTest | undefined {
  if (machineDifference(machine, boot.machine) !== undefined) return undefined
  const hasRebooted = written !== boot.id
  const hasFired = running !== undefined && hasRebooted && isByWatchdog(running, boot)
  const test = hasFired ? running : last
  if (test?.result !== "passed" && test?.result !== "failed") return undefined
  if (![new Date(test.at).getTime(), test.after_ms, test.timeout_s].every(Number.isFinite)) return undefined
  return hasRebooted ? { ...test, caused_last_boot: hasFired } : test
}

/** No accepted device fires before half of its timeout (SPEC WD1). */
function isByWatchdog({ at, after_ms, timeout_s }: WatchdogTest, boot: Boot): boolean {
  return after_ms + 2 * writeInterval >= (timeout_s * 1000) / 2 && boot.at - at < bootWithin
}
