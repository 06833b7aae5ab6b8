/**
 * sbd does not trust Corosync's quorum if the device's `sync_timeout` is not below its watchdog timeout.
 * Without a shared disk it then resets the node.
 */
import { existsSync } from "node:fs"
import { failure } from "../../host/output.ts"
import { textOf } from "./route.ts"

/** The defaults of Corosync and of sbd, in seconds. */
const syncTimeout = 30
const watchdogDefault = 5

/** Returns warnings. Throws if adding the device could reset this node. */
export function checkSbd(settings = runningSettings()): readonly string[] {
  if (settings === undefined) return []
  const setting = (key: string): string | undefined =>
    [...settings.matchAll(new RegExp(`^\\s*${key}=["']?([^"'\\s]*)`, "gm"))].at(-1)?.[1] || undefined
  const advice = `above the device's sync_timeout of ${syncTimeout} s`
  // With a disk, the timeout is in the disk's header.
  if (setting("SBD_DEVICE") !== undefined)
    return [`sbd is running; unless its watchdog timeout is ${advice}, it resets a node that loses its disk`]
  const timeout = Number(setting("SBD_WATCHDOG_TIMEOUT") ?? watchdogDefault)
  if (timeout > syncTimeout) return []
  throw failure(
    `sbd runs without a disk and with a watchdog timeout of ${timeout} s, and may reset the node when the device ` +
      `is added; first set SBD_WATCHDOG_TIMEOUT ${advice}, and restart the cluster`,
  )
}

/** Undefined if sbd is not running. */
function runningSettings(): string | undefined {
  return existsSync("/run/sbd.pid")
    ? `${textOf("/etc/default/sbd")}\n${textOf("/etc/sysconfig/sbd")}`
    : undefined
}
