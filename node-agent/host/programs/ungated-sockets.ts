/**
 * Finds sockets that the gate cannot close among the processes of a service (SPEC GB2). Packet and XDP
 * sockets bypass netfilter. A DHCP server on the wildcard address answers from the node's own address.
 *
 * Processes are read asynchronously, because one that waits for a disk can block its readers.
 */
import { readdir, readFile, readlink } from "node:fs/promises"
import { attempt } from "../../../protocol/result.ts"
import type { Native } from "../kernel/native.ts"
import { readOptional } from "../kernel/optional-files.ts"
import { readOnce } from "../kernel/readings.ts"
import { parseStat } from "./processes.ts"

/** The sockets of all programs in this network namespace. */
export interface UngatedSockets {
  /** Inodes. */
  readonly packet: readonly string[]
  readonly dhcp: readonly string[]
  /** /proc only counts these. */
  readonly xdp: number
}

/** How the processes of a service are recognized. Their descendants belong to it too. */
export interface ProcessMarks {
  /** The value of QUORUMBEAT_LEASE_FILE, which no other service of the machine has. */
  readonly leaseFile: string
  readonly resources: readonly string[]
  readonly units: readonly string[]
}

export interface SocketUser {
  readonly program: string
  readonly socket: keyof UngatedSockets
}

/** Ports 67 and 547 on the wildcard address, as /proc prints them. */
const dhcpServer = /^0+:(0043|0223)$/

/** These send a few ARP frames and exit. Scripts and OCF agents leave them in the background. */
const announcers: readonly string[] = ["arping", "send_arp"]

export function ungatedSockets(): UngatedSockets {
  return readOnce("ungated sockets", () => ({
    packet: rowsOf("packet").flatMap((row) => row[8] ?? []),
    dhcp: [...rowsOf("udp"), ...rowsOf("udp6")]
      .filter((row) => dhcpServer.test(row[1] ?? ""))
      .flatMap((row) => row[9] ?? []),
    xdp: Number(rowsOf("protocols").find(([name]) => name === "XDP")?.[2] ?? 0),
  }))
}

function rowsOf(table: string): readonly (readonly string[])[] {
  // The kernel may have no sockets of this family.
  const lines = readOptional(`/proc/net/${table}`, "latin1")?.split("\n") ?? []
  return lines.slice(1, -1).map((line) => line.trim().split(/ +/))
}

export async function findSocketUser(
  native: Native,
  sockets: UngatedSockets,
  marks: ProcessMarks,
): Promise<SocketUser | undefined> {
  const own = new Set((await socketsOf(process.pid)).values())
  if (sockets.xdp + sockets.dhcp.length === 0 && sockets.packet.every((inode) => own.has(inode)))
    return undefined
  for (const { pid, name: program } of markedIn(await listProcesses(), marks)) {
    if (announcers.includes(program)) continue
    for (const [path, inode] of await socketsOf(pid)) {
      if (sockets.packet.includes(inode) && !own.has(inode)) return { program, socket: "packet" }
      if (sockets.dhcp.includes(inode)) return { program, socket: "dhcp" }
      if (sockets.xdp > 0 && isXdp(native, path)) return { program, socket: "xdp" }
    }
  }
  return undefined
}

interface Process {
  readonly pid: number
  readonly parent: number
  readonly name: string
  /** Only the agent's variables, as `name=value`. */
  readonly variables: readonly string[]
  /** The components of its control group paths. */
  readonly groups: readonly string[]
}

/** Services that search at the same time share one pass over /proc. */
let listing: Promise<readonly Process[]> | undefined

function listProcesses(): Promise<readonly Process[]> {
  listing ??= readProcesses().finally(() => {
    listing = undefined
  })
  return listing
}

/** Leaves out kernel threads, which have no `exe`. */
async function readProcesses(): Promise<readonly Process[]> {
  const processes: Process[] = []
  for (const pid of (await namesIn("/proc")).filter((name) => /^\d+$/.test(name))) {
    if ((await targetOf(`/proc/${pid}/exe`)) === "") continue
    const read = (file: string): Promise<string> => readFile(`/proc/${pid}/${file}`, "utf8").catch(() => "")
    const [line, environment, groups] = await Promise.all([read("stat"), read("environ"), read("cgroup")])
    const stat = parseStat(line)
    const variables = environment.split("\0").filter((each) => each.startsWith("QUORUMBEAT_"))
    if (stat !== undefined) processes.push({ ...stat, variables, groups: groups.split(/[/\n]/) })
  }
  return processes
}

function markedIn(
  all: readonly Process[],
  { leaseFile, resources, units }: ProcessMarks,
): ReadonlySet<Process> {
  const isStarted = ({ variables }: Process): boolean =>
    variables.includes(`QUORUMBEAT_LEASE_FILE=${leaseFile}`) &&
    resources.some((name) => variables.includes(`QUORUMBEAT_RESOURCE=${name}`)) &&
    !variables.includes("QUORUMBEAT_ACTION=monitor")
  const marked = new Set(
    all.filter((each) => isStarted(each) || units.some((unit) => each.groups.includes(unit))),
  )
  // The loop also visits the processes that it adds.
  for (const { pid } of marked) for (const each of all) if (each.parent === pid) marked.add(each)
  return marked
}

/** Inodes by the path of their descriptor. */
async function socketsOf(pid: number): Promise<ReadonlyMap<string, string>> {
  const sockets = new Map<string, string>()
  for (const descriptor of await namesIn(`/proc/${pid}/fd`)) {
    const path = `/proc/${pid}/fd/${descriptor}`
    const inode = /^socket:\[(\d+)\]$/.exec(await targetOf(path))?.[1]
    if (inode !== undefined) sockets.set(path, inode)
  }
  return sockets
}

/** A process may exit, or close a descriptor, at any time. */
const namesIn = (folder: string): Promise<readonly string[]> => readdir(folder).catch(() => [])
const targetOf = (link: string): Promise<string> => readlink(link).catch(() => "")

function isXdp(native: Native, path: string): boolean {
  const name = Buffer.alloc(32)
  const getxattr = native.declare("getxattr", "long", ["bytes", "bytes", "bytes", "long"])
  attempt(() => getxattr(Buffer.from(`${path}\0`), Buffer.from("system.sockprotoname\0"), name, name.length))
  return name.toString("latin1").startsWith("XDP\0")
}
