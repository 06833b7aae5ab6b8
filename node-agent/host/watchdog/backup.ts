/**
 * The second line of defence, for a device that counts and resets nothing (SPEC WD7).
 *
 * softdog runs beside the device with the same timeout, and covers an agent that hangs or is killed. An agent
 * that is still alive when both should have fired resets the machine itself.
 */
import { writeFileSync } from "node:fs"
import { attempt, type Result, reasonOf } from "../../../protocol/result.ts"
import type { Millis } from "../../../protocol/units.ts"
import { timeoutsToFire } from "../../../protocol/watchdog.ts"
import type { WatchdogReport } from "../../status/report/host-status.ts"
import type { Native } from "../kernel/native.ts"
import { WatchdogDevice } from "./device.ts"
import { isKernelWatchdog } from "./drivers.ts"
import { isSoftdog, softdogBeside } from "./softdog.ts"

export interface BackupMeans {
  /** Its device, or why there is none. Missing if softdog is the watchdog itself. */
  readonly softdog?: Result<string, string>
  readonly reset: () => void
}

/** `RB_AUTOBOOT` of sys/reboot.h. */
const restartCommand = 0x0123_4567

/** Undefined unless the device is a watchdog of this kernel, so that a mock never resets a real machine. */
export async function backupFor(
  device: string,
  native: Native | undefined,
): Promise<BackupMeans | undefined> {
  if (!isKernelWatchdog(device)) return undefined
  const reset = (): void => {
    // SysRq comes first, because reboot(2) waits for each driver to shut down.
    attempt(() => writeFileSync("/proc/sysrq-trigger", "b"))
    attempt(() => native?.declare("reboot", "int", ["int"])(restartCommand))
  }
  return isSoftdog(device) ? { reset } : { reset, softdog: await softdogBeside(device) }
}

/** No method throws, because a failure here must not disturb the watchdog itself. */
export class Backup {
  report: WatchdogReport["backup"]
  readonly #reset: () => void
  #softdog: WatchdogDevice | undefined
  #timer: NodeJS.Timeout | undefined

  constructor({ softdog, reset }: BackupMeans, native: Native | undefined) {
    this.#reset = reset
    if (softdog?.kind === "error") this.report = { reason: softdog.error }
    if (softdog?.kind !== "ok") return
    this.report = { device: softdog.value }
    this.#guarded(() => {
      this.#softdog = new WatchdogDevice(softdog.value, native)
    })
  }

  /** Starts, or continues with another timeout. */
  run(timeout: Millis): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(this.#reset, timeoutsToFire * timeout).unref()
    this.#guarded(() => {
      this.#softdog?.setTimeout(timeout / 1000)
      this.#softdog?.resume()
    })
  }

  /** Also feeds a softdog that could not be paused. */
  feed(): void {
    this.#timer?.refresh()
    this.#guarded(() => this.#softdog?.keepAlive())
  }

  pause(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    attempt(() => this.#softdog?.pause())
  }

  stop(): void {
    this.pause()
    this.#closeSoftdog()
  }

  #closeSoftdog(): void {
    attempt(() => this.#softdog?.stop())
    this.#softdog = undefined
  }

  #guarded(work: () => void): void {
    try {
      work()
    } catch (cause) {
      this.report = { reason: `softdog failed: ${reasonOf(cause)}` }
      this.#closeSoftdog()
    }
  }
}
