/** With RuntimeWatchdogSec, systemd keeps trying to open a watchdog, and feeds it once the agent dies. */
import { execFile } from "node:child_process"
import { existsSync } from "node:fs"
import { promisify } from "node:util"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { kernelName } from "./drivers.ts"

/** Asks systemd, because the setting need not be in a file. Undefined if systemd does not answer. */
export async function isWantedBySystemd(device: string): Promise<boolean | undefined> {
  if (!existsSync("/run/systemd/system")) return false
  const question = ["show", "--property=RuntimeWatchdogUSec,WatchdogDevice"]
  return promisify(execFile)("systemctl", question, { timeout: 10_000 }).then(
    ({ stdout }) => wantsDevice(stdout, device),
    () => undefined,
  )
}

/** `properties` is the output of `systemctl show`. */
export function wantsDevice(properties: string, device: string): boolean {
  const timeout = /^RuntimeWatchdogUSec=(.+)$/m.exec(properties)?.[1] ?? "0"
  const wanted = /^WatchdogDevice=(.+)$/m.exec(properties)?.[1] ?? defaults.watchdogDevice
  return timeout !== "0" && kernelName(wanted) === kernelName(device)
}
