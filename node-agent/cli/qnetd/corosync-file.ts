/** Which Corosync cluster this machine belongs to, and where its configuration is. */
import { existsSync } from "node:fs"
import { type Enrolment, readEnrolments } from "../../qnetd/host/enrolment.ts"
import { defaultPaths } from "../paths.ts"

/** Proxmox copies its file to every node, and from there to Corosync's own place. */
const proxmoxFile = "/etc/pve/corosync.conf"
export const corosyncFile = "/etc/corosync/corosync.conf"

export function corosyncFileOf(option: string | undefined): {
  readonly path: string
  readonly isProxmox: boolean
} {
  const path = option ?? (existsSync(proxmoxFile) ? proxmoxFile : corosyncFile)
  return { path, isProxmox: path === proxmoxFile }
}

/** The only cluster that this machine gives a vote. Undefined if there is none, or more than one. */
export function corosyncClusterHere(): Enrolment | undefined {
  const enrolments = readEnrolments(defaultPaths.qnetd)
  return enrolments.kind === "ok" && enrolments.value.length === 1 ? enrolments.value[0] : undefined
}
