/** Finds this machine's Corosync cluster, its configuration file and its runtime values. */
import { existsSync } from "node:fs"
import { hostname, networkInterfaces } from "node:os"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import type { CorosyncConfiguration } from "../../qnetd/host/corosync-conf.ts"
import { type Enrolment, readEnrolments } from "../../qnetd/host/enrolment.ts"
import { flagsIn, valuesIn } from "../../qnetd/host/running-corosync.ts"

/** Proxmox copies its file to every node, and from there to Corosync's own path. */
const proxmoxFile = "/etc/pve/corosync.conf"
export const corosyncFile = "/etc/corosync/corosync.conf"

export interface CorosyncFile {
  readonly path: string
  readonly isProxmox: boolean
}

export function corosyncFileOf(option: string | undefined): CorosyncFile {
  const path = option ?? (existsSync(proxmoxFile) ? proxmoxFile : corosyncFile)
  return { path, isProxmox: path === proxmoxFile }
}

/** The values in the database of the running Corosync, by key. Empty unless it runs for this cluster. */
export function runningValues(cluster: string): ReadonlyMap<string, string> {
  const prefixes = ["config.", "totem.", "quorum.", "runtime.members.", "runtime.votequorum."]
  const values = valuesIn(outputOf("corosync-cmapctl", ...prefixes))
  return values.get("totem.cluster_name") === cluster ? values : new Map()
}

/** The flags of the running Corosync, for example `Quorate` and `Qdevice`. */
export function quorumFlags(status = quorumStatus()): readonly string[] {
  return flagsIn(status) ?? []
}

/** Also true after a removal, until Corosync is reloaded without corosync-qdevice. */
export function showsDevice(): boolean {
  return /\bQdevice\b/.test(quorumStatus())
}

/** Empty if Corosync does not answer. */
export function quorumStatus(): string {
  return outputOf("corosync-quorumtool", "-s", "-i")
}

/** The names of the nodes that are not members of this node's ring; all, if Corosync does not answer. */
export function absentNodes({ cluster, nodes }: CorosyncConfiguration): readonly string[] {
  const running = runningValues(cluster)
  return nodes
    .filter(({ id }) => running.get(`runtime.members.${id}.status`) !== "joined")
    .map(({ id, name }) => name || `node ${id}`)
}

/** Undefined if Corosync does not run, and no listed node has the name or an address of this machine. */
export function ownNodeId({ cluster, nodes }: CorosyncConfiguration): number | undefined {
  const running = runningValues(cluster).get("runtime.votequorum.this_node_id")
  if (running !== undefined) return Number(running)
  const own = [hostname(), hostname().split(".")[0], ...ownAddresses()]
  return nodes.find(({ name, address }) => own.includes(address ?? name) || own.includes(name))?.id
}

export function ownAddresses(): readonly string[] {
  return Object.values(networkInterfaces()).flatMap((addresses = []) =>
    addresses.filter(({ internal }) => !internal).map(({ address }) => address),
  )
}

/** Empty if the program cannot be run. */
export function outputOf(program: string, ...parameters: readonly string[]): string {
  // Loaded here, because `status` has this file and needs it only on a Corosync node.
  const { spawnSync } = process.getBuiltinModule("node:child_process")
  return spawnSync(program, parameters, { encoding: "utf8", timeout: 10_000 }).stdout ?? ""
}

/** The only cluster that this machine serves. Undefined if there is none, or more than one. */
export function corosyncClusterHere(): Enrolment | undefined {
  const enrolments = readEnrolments(defaultPaths.qnetd)
  return enrolments.kind === "ok" && enrolments.value.length === 1 ? enrolments.value[0] : undefined
}
