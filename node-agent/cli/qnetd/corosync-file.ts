/** Finds this machine's Corosync cluster, its configuration file and its runtime values. */
import { spawnSync } from "node:child_process"
import { existsSync } from "node:fs"
import { type Enrolment, readEnrolments } from "../../qnetd/host/enrolment.ts"
import { defaultPaths } from "../paths.ts"

/** Proxmox copies its file to every node, and from there to Corosync's own path. */
const proxmoxFile = "/etc/pve/corosync.conf"
export const corosyncFile = "/etc/corosync/corosync.conf"

export function corosyncFileOf(option: string | undefined): {
  readonly path: string
  readonly isProxmox: boolean
} {
  const path = option ?? (existsSync(proxmoxFile) ? proxmoxFile : corosyncFile)
  return { path, isProxmox: path === proxmoxFile }
}

/** The strings in the database of the running Corosync, by key. Empty if it does not answer. */
export function runningValues(): ReadonlyMap<string, string> {
  const prefixes = ["totem.", "quorum.", "runtime.members."]
  const { stdout } = spawnSync("corosync-cmapctl", prefixes, { encoding: "utf8", timeout: 10_000 })
  const lines = [...(stdout ?? "").matchAll(/^(\S+) \(str\) = (.*)$/gm)]
  return new Map(lines.map(([, key = "", value = ""]) => [key, value]))
}

/** The only cluster that this machine serves. Undefined if there is none, or more than one. */
export function corosyncClusterHere(): Enrolment | undefined {
  const enrolments = readEnrolments(defaultPaths.qnetd)
  return enrolments.kind === "ok" && enrolments.value.length === 1 ? enrolments.value[0] : undefined
}
