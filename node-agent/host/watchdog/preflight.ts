/** Checks a watchdog before the configuration relies on it (SPEC WD1). */
import { existsSync } from "node:fs"
import type { WatchdogConfig } from "../../../protocol/configuration/cluster.ts"
import { driverProblem, isInUse } from "./drivers.ts"
import { isSoftdog, lacksWatchdog, modprobe, softdogProblem } from "./softdog.ts"
import { isWantedBySystemd } from "./systemd.ts"

/** Why the agent could not rely on this device, which it does not have open. */
export async function watchdogProblem(
  { device, timeout }: WatchdogConfig,
  sys = "/sys",
): Promise<string | undefined> {
  if (existsSync(device)) {
    if (isInUse(device, sys))
      return `${device} is in use, perhaps by systemd (RuntimeWatchdogSec) or a watchdog daemon`
    const problem = isSoftdog(device) ? softdogProblem() : driverProblem(device, timeout, sys)
    return problem && `${device}: ${problem}`
  }
  if (!lacksWatchdog(device)) return `there is no ${device}`
  if (existsSync("/run/systemd/container"))
    return `there is no ${device}, and a container cannot load softdog`
  if ((await modprobe("--dry-run", "softdog")) !== undefined)
    return `there is no ${device}, and modprobe does not find softdog`
  if (await isWantedBySystemd(device))
    return `systemd would take ${device}, because RuntimeWatchdogSec is set`
  return softdogProblem()
}
