/** Starts and stops the two services of a node with systemd. */
import { spawnSync } from "node:child_process"
import { existsSync } from "node:fs"
import { noteChange } from "../command-line/outcome.ts"
import { failure } from "./failure.ts"

export const ownService = "quorumbeat-qnetd"
export const deviceService = "corosync-qdevice"

export function hasSystemd(): boolean {
  return existsSync("/run/systemd/system")
}

export function systemctl(
  action: "enable" | "disable" | "start" | "restart" | "stop",
  service: string,
): void {
  // The package starts corosync-qdevice without a device, until systemd refuses further starts.
  if (action === "start" || action === "restart") spawnSync("systemctl", ["reset-failed", service])
  const { status, stderr, error } = spawnSync("systemctl", [action, service], { encoding: "utf8" })
  // `enable` and `disable` name each link that they create or remove.
  noteChange(action.endsWith("able") ? /\/systemd\/system\//.test(stderr ?? "") : true)
  if (status === 0) return
  const advice =
    service === deviceService ? `; it needs the ${deviceService} package and a running Corosync` : ""
  throw failure(`systemctl ${action} ${service}: ${error?.message ?? stderr.trim()}${advice}`)
}
