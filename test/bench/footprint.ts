/** The CPU time and the memory of a group of processes, read from /proc. Needs root. */
import { closeSync, openSync, readdirSync, readFileSync, readSync } from "node:fs"

/** USER_HZ, which is 100 on every architecture of Linux that Node runs on. */
const millisecondsPerTick = 10

/**
 * In ms, for all threads and for the children that have exited, such as the monitors of a resource agent. The
 * kernel counts both in nanoseconds, but shows the children's total in steps of 10 ms.
 */
export function cpuTimeOf(pids: readonly number[]): number {
  return sumOver(pids, (pid) => {
    const threads = readdirSync(`/proc/${pid}/task`).map(Number)
    const own = sumOver(threads, (id) => Number.parseFloat(read(`/proc/${pid}/task/${id}/schedstat`)) / 1e6)
    const stat = read(`/proc/${pid}/stat`)
    const [user, system] = stat
      .slice(stat.lastIndexOf(")") + 2)
      .split(" ")
      .slice(13, 15)
    return own + (Number(user) + Number(system)) * millisecondsPerTick
  })
}

/** In MiB. */
export interface Memory {
  /** Every page that one of the processes has in memory, counted once. */
  readonly resident: number
  /** Without the pages of files on a disk, which other programs can share and the kernel can drop. */
  readonly private: number
}

/**
 * Counts physical pages, so the result does not depend on other processes. A proportional set size would
 * shrink with each further agent on this machine, because they all share one binary.
 */
export function memoryOf(pids: readonly number[]): Memory {
  const isPrivate = new Map<number, boolean>()
  let pageSize = 0
  for (const pid of pids)
    unlessGone(() => {
      const mappings = mappingsOf(pid)
      pageSize = mappings[0]?.pageSize ?? pageSize
      const pagemap = openSync(`/proc/${pid}/pagemap`, "r")
      try {
        for (const mapping of mappings)
          for (const { frame, isOfFile } of pagesOf(pagemap, mapping))
            isPrivate.set(frame, !isOfFile || mapping.isSharedMemory)
      } finally {
        closeSync(pagemap)
      }
    })
  if (isPrivate.has(0)) throw new Error("the kernel shows page frames only with CAP_SYS_ADMIN")
  const mebibytes = (pages: number): number => (pages * pageSize) / 2 ** 20
  return {
    resident: mebibytes(isPrivate.size),
    private: mebibytes([...isPrivate.values()].filter(Boolean).length),
  }
}

/** The upper half of an entry of /proc/PID/pagemap (Documentation/admin-guide/mm/pagemap.rst). */
const presentBit = 1 << 31
const fileBit = 1 << 29
const frameBits = (1 << 23) - 1
const entryBytes = 8

interface Mapping {
  readonly start: number
  readonly end: number
  readonly pageSize: number
  readonly isSharedMemory: boolean
}

/** Leaves out those without resident pages, because V8 reserves gigabytes of address space. */
function mappingsOf(pid: number): readonly Mapping[] {
  const mapping = /^([\da-f]+)-([\da-f]+) ([^\n]*).*?^KernelPageSize:\s+(\d+).*?^Rss:\s+(\d+)/gms
  return [...read(`/proc/${pid}/smaps`).matchAll(mapping)]
    .filter(([, , , , , resident]) => resident !== "0")
    .map(([, start = "", end = "", rest = "", pageKilobytes]) => ({
      start: Number.parseInt(start, 16),
      end: Number.parseInt(end, 16),
      pageSize: Number(pageKilobytes) * 1024,
      isSharedMemory: / \/(dev\/shm\/|dev\/zero|memfd:|SYSV)/.test(rest),
    }))
}

/** The pages that are in memory. */
function* pagesOf(pagemap: number, { start, end, pageSize }: Mapping) {
  const halves = new Uint32Array((2 * (end - start)) / pageSize)
  readSync(pagemap, halves, 0, halves.byteLength, (start / pageSize) * entryBytes)
  for (let at = 0; at < halves.length; at += 2) {
    const upper = halves[at + 1] ?? 0
    if ((upper & presentBit) === 0) continue
    yield { frame: (upper & frameBits) * 2 ** 32 + (halves[at] ?? 0), isOfFile: (upper & fileBit) !== 0 }
  }
}

function sumOver(ids: readonly number[], part: (id: number) => number): number {
  return ids.reduce((sum, id) => sum + (unlessGone(() => part(id)) ?? 0), 0)
}

/** A short-lived child may exit between being listed and being read. */
function unlessGone<T>(work: () => T): T | undefined {
  try {
    return work()
  } catch (cause) {
    if (["ENOENT", "ESRCH"].includes((cause as NodeJS.ErrnoException).code ?? "")) return undefined
    throw cause
  }
}

const read = (path: string): string => readFileSync(path, "latin1")
