/** Starts and stops the two services of a node with systemd. */
import { spawnSync } from "node:child_process"
import { existsSync, rmSync } from "node:fs"
import { failure } from "../../host/output.ts"
import { noteChange } from "../command-line/outcome.ts"

export const ownService = "quorumbeat-qnetd"
export const deviceService = "corosync-qdevice"

export function hasSystemd(): boolean {
  return existsSync("/run/systemd/system")
}

/** Starts corosync-qdevice with Corosync. If it were enabled instead, it would start Corosync at boot. */
const deviceLink = `/etc/systemd/system/corosync.service.wants/${deviceService}.service`

/** Whether Corosync starts at boot stays as the administrator has set it. */
export function enableServices(): void {
  if (isDeviceEnabledBySetup()) systemctl("disable", deviceService)
  systemctl("add-wants", "corosync.service", deviceService)
  systemctl("enable", ownService)
}

/** Reverts `enableServices`, and stops the services. Ours stays if it serves other clusters. */
export function removeServices({ servesOthers }: { readonly servesOthers: boolean }): void {
  if (isDeviceEnabledBySetup()) systemctl("disable", deviceService)
  // In this order, the witness does not hear of a node that has lost its device.
  if (!servesOthers) {
    systemctl("disable", ownService)
    systemctl("stop", ownService)
  }
  systemctl("stop", deviceService)
  // `disable` would also remove a link that the administrator or the package has made.
  rmSync(deviceLink, { force: true })
  systemctl("daemon-reload")
}

/** `removeServices` as a shell command. */
export function removalCommand(): string {
  return existsSync(deviceLink)
    ? `systemctl stop ${ownService} ${deviceService}; rm ${deviceLink}; systemctl disable ${ownService}`
    : `systemctl disable --now ${ownService} ${deviceService}`
}

/** Up to 0.3.0, a setup enabled both units, and made no link. */
function isDeviceEnabledBySetup(): boolean {
  return !existsSync(deviceLink) && spawnSync("systemctl", ["is-enabled", ownService]).status === 0
}

export function systemctl(
  action: "enable" | "disable" | "add-wants" | "daemon-reload" | "restart" | "stop",
  ...units: readonly string[]
): void {
  // The package starts corosync-qdevice without a device, until systemd refuses further starts.
  if (action === "restart") spawnSync("systemctl", ["reset-failed", ...units])
  const { status, stderr, error } = spawnSync("systemctl", [action, ...units], { encoding: "utf8" })
  // The other actions name each link that they create or remove.
  noteChange(action === "restart" || action === "stop" || /\/systemd\/system\//.test(stderr ?? ""))
  if (status === 0) return
  const advice = units.includes(deviceService)
    ? `; it needs the ${deviceService} package and a running Corosync`
    : ""
  throw failure(`systemctl ${[action, ...units].join(" ")}: ${error?.message ?? stderr.trim()}${advice}`)
}
