/** The kernel's own watchdog timer, for machines that have no other (SPEC WD1). */
import { execFile } from "node:child_process"
import { existsSync } from "node:fs"
import { promisify } from "node:util"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { reasonOf } from "../../../protocol/result.ts"

/** A device with another name is a specific one, which softdog must not stand in for. */
export function lacksWatchdog(device: string | undefined): boolean {
  return device === defaults.watchdogDevice && !existsSync(device)
}

/** Returns the problem, if any. Hardware drivers are never loaded, because some reset healthy machines. */
export async function loadSoftdog(): Promise<string | undefined> {
  const missing = `there is no ${defaults.watchdogDevice}`
  try {
    await promisify(execFile)("modprobe", ["softdog"], { timeout: 10_000 })
  } catch (cause) {
    return `${missing}, and softdog cannot be loaded: ${reasonOf(cause).trim().split("\n").at(-1)}`
  }
  return existsSync(defaults.watchdogDevice) ? undefined : `${missing}, although softdog is loaded`
}
