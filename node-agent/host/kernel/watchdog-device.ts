/** Finds out about a watchdog without opening it, and loads softdog if there is none (SPEC WD1). */
import { execFile } from "node:child_process"
import { existsSync } from "node:fs"
import { basename } from "node:path"
import { promisify } from "node:util"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { readOptional } from "./optional-files.ts"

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

/** Why the agent could not arm this device, which it does not have open. Opening it would start it. */
export async function watchdogProblem(device: string): Promise<string | undefined> {
  if (existsSync(device))
    return described(device, "state") === "active"
      ? `${device} is in use, perhaps by systemd (RuntimeWatchdogSec) or a watchdog daemon`
      : undefined
  if (!lacksWatchdog(device)) return `there is no ${device}`
  if (existsSync("/run/systemd/container"))
    return `there is no ${device}, and a container cannot load softdog`
  const isLoadable = await promisify(execFile)("modprobe", ["--dry-run", "softdog"], {
    timeout: 10_000,
  }).then(
    () => true,
    () => false,
  )
  return isLoadable ? undefined : `there is no ${device}, and modprobe does not find softdog`
}

export function isUnstoppable(device: string): boolean {
  return described(device, "nowayout") === "1"
}

/** Reads the kernel's description of the device without opening it. `undefined` if there is none. */
export function described(
  device: string,
  attribute: string,
  folder = "/sys/class/watchdog",
): string | undefined {
  const name = basename(device) === "watchdog" ? "watchdog0" : basename(device)
  // Missing on an old kernel, and for a driver that bypasses the watchdog core.
  return readOptional(`${folder}/${name}/${attribute}`)?.trim()
}
