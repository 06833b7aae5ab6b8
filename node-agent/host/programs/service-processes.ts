/**
 * Finds the processes of a service, and their sockets.
 *
 * Processes are read asynchronously, because one that waits for a disk can block its readers.
 */
import { readdir, readFile, readlink } from "node:fs/promises"
import { parseStat } from "./processes.ts"
import { markOf } from "./started-processes.ts"

/** How the processes of a service are recognized. Their descendants belong to it too. */
export interface ProcessMarks {
  /** The value of QUORUMBEAT_LEASE_FILE, which no other service of the machine has. */
  readonly leaseFile: string
  readonly resources: readonly string[]
  readonly units: readonly string[]
  /** The marks of its starts, which a daemon keeps when it clears its environment (SPEC S35.3). */
  readonly starts?: readonly number[]
  /** Single processes, such as the first one of a container. */
  readonly roots?: readonly Pick<Process, "pid" | "startTime">[]
}

export interface Process {
  readonly pid: number
  readonly parent: number
  readonly startTime?: string
  readonly name: string
  /** Only the agent's variables, as `name=value`. */
  readonly variables: readonly string[]
  /** The components of its control group paths. */
  readonly groups: readonly string[]
}

/** Services that search at the same time share one pass over /proc. */
let listing: Promise<readonly Process[]> | undefined

export function listProcesses(): Promise<readonly Process[]> {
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

export function markedIn(
  all: readonly Process[],
  { leaseFile, resources, units, starts = [], roots = [] }: ProcessMarks,
): ReadonlySet<Process> {
  const isStarted = ({ variables }: Process): boolean =>
    variables.includes(`QUORUMBEAT_LEASE_FILE=${leaseFile}`) &&
    resources.some((name) => variables.includes(`QUORUMBEAT_RESOURCE=${name}`)) &&
    !variables.includes("QUORUMBEAT_ACTION=monitor")
  const isKnown = ({ pid, startTime }: Process): boolean =>
    roots.some((root) => root.pid === pid && root.startTime === startTime) ||
    (starts.length > 0 && starts.includes(markOf(pid) ?? 0))
  const marked = new Set(
    all.filter(
      (each) => isStarted(each) || isKnown(each) || units.some((unit) => each.groups.includes(unit)),
    ),
  )
  // The loop also visits the processes that it adds.
  for (const { pid } of marked) for (const each of all) if (each.parent === pid) marked.add(each)
  return marked
}

/** Inodes by the path of their descriptor. */
export async function socketsOf(
  pid: number,
  descriptorsMax = Infinity,
): Promise<ReadonlyMap<string, string>> {
  const sockets = new Map<string, string>()
  for (const descriptor of await namesIn(`/proc/${pid}/fd`)) {
    if (Number(descriptor) >= descriptorsMax) continue
    const path = `/proc/${pid}/fd/${descriptor}`
    const inode = /^socket:\[(\d+)\]$/.exec(await targetOf(path))?.[1]
    if (inode !== undefined) sockets.set(path, inode)
  }
  return sockets
}

/** The name of each tun or tap device that the process holds, and the path of each macvtap device. */
export async function tapsOf(pid: number): Promise<readonly string[]> {
  const taps: string[] = []
  for (const descriptor of await namesIn(`/proc/${pid}/fd`)) {
    const target = await targetOf(`/proc/${pid}/fd/${descriptor}`)
    if (/^\/dev\/tap\d+$/.test(target)) taps.push(target)
    if (target !== "/dev/net/tun") continue
    const details = await readFile(`/proc/${pid}/fdinfo/${descriptor}`, "utf8").catch(() => "")
    taps.push(...(details.match(/(?<=^iff:\t).+/m) ?? []))
  }
  return taps
}

/** The PIDs in each network namespace other than this process's, by the target of `ns/net`. */
export async function otherNetworks(): Promise<ReadonlyMap<string, readonly number[]>> {
  const own = await targetOf("/proc/self/ns/net")
  const networks = new Map<string, number[]>()
  for (const pid of (await namesIn("/proc")).filter((name) => /^\d+$/.test(name))) {
    const network = await targetOf(`/proc/${pid}/ns/net`)
    if (network === own || network === "") continue
    if (!networks.has(network)) networks.set(network, [])
    networks.get(network)?.push(Number(pid))
  }
  return networks
}

/** A process may exit, or close a descriptor, at any time. */
const namesIn = (folder: string): Promise<readonly string[]> => readdir(folder).catch(() => [])
const targetOf = (link: string): Promise<string> => readlink(link).catch(() => "")
