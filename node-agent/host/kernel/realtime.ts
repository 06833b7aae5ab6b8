/**
 * Prepares the real-time process before its loop starts: SCHED_FIFO on all threads, a kernel limit that kills
 * a runaway loop, and program files locked in memory.
 *
 * Children run at normal priority. Each request is reported with its actual result. If SCHED_FIFO is refused,
 * nice -20 is used.
 *
 * - Node's thread pool is started first. It starts on first use, and with reset-on-fork a later thread
 *   would run at normal priority.
 * - Only mapped files are locked, when they are touched, so that program text stays in memory. V8 aborts when
 *   `madvise` fails on a locked page, so the heap is not locked. A machine without swap keeps it in memory.
 */

import { openSync, readdirSync, readFileSync, writeSync } from "node:fs"
import { stat } from "node:fs/promises"
import { setPriority } from "node:os"
import { attempt } from "../../../protocol/result.ts"
import type { RealtimeItem } from "../../status/report/host-status.ts"
import { kernelTick } from "./clock.ts"
import type { Native, NativeFunction } from "./native.ts"

export type Scheduling = "fifo" | "nice" | "plain"

export interface RealtimeReport {
  readonly got: Scheduling
  /** Why no better scheduling was possible; empty if it is the best. */
  readonly reason: string
  readonly items: readonly RealtimeItem[]
  /**
   * Runs `work`, which starts a child process, with all CPUs allowed, because children inherit the CPU
   * affinity.
   */
  readonly forChildren: <T>(work: () => T) => T
  /** The kernel's tick in ms, if it is known. */
  readonly tick?: number | undefined
  /** Gives a process's main thread a low SCHED_FIFO priority, or takes it back. Needs `fifo`. */
  readonly setUrgent?: ((pid: number, isUrgent: boolean) => void) | undefined
}

export interface RealtimeOptions {
  readonly scheduling: "auto" | "none"
  /** The CPUs to run on. Empty means all. */
  readonly processors: readonly number[]
  /** Keep the CPUs out of deep sleep states, which are slow to exit. Costs power. */
  readonly holdLatency: boolean
}

/**
 * Above normal processes and below the kernel's own threads (interrupt threads on PREEMPT_RT have the same
 * value, 50).
 */
const fifoPriority = 50
/**
 * A failover runs code that was never needed before, and V8 then compiles for 100 ms. Its threads must delay
 * neither the ring nor the start. They stay above normal processes, because a collection waits for them.
 */
const compilerPriority = 1
const urgentPriority = 2
/** Time in microseconds without a blocking call after which the kernel kills the process (SIGXCPU). */
const runawayMicros = 2_000_000
/** RLIM_INFINITY. The control process raises its own limit to this, so that services do not inherit ours. */
const unlimited = 2n ** 64n - 1n
const poolThreads = 4
const bestNice = -20

/** `native` is an error text if the C library cannot be called. */
export async function prepareRealtime(
  options: RealtimeOptions,
  native: Native | string,
): Promise<RealtimeReport> {
  await Promise.all(Array.from({ length: poolThreads }, () => stat("/")))
  const { got, items } = schedule(options.scheduling, native)
  const [scheduling] = items
  const pinning = pin(options.processors, native)
  return {
    got,
    reason: scheduling?.reason ?? "",
    items: [
      ...items,
      ...(options.scheduling === "none" ? [] : [lockMappedFiles(native)]),
      ...pinning.items,
      ...(options.holdLatency ? [holdLatency()] : []),
    ],
    forChildren: pinning.forChildren,
    tick: kernelTick(native),
    setUrgent: got === "fifo" && typeof native !== "string" ? urgencySetter(native) : undefined,
  }
}

function threads(): readonly number[] {
  return readdirSync("/proc/self/task").map(Number)
}

// Scheduling. Constants of linux/sched.h and asm-generic/resource.h, the same on x64 and arm64.

const schedOther = 0
const schedFifo = 1
const schedResetOnFork = 0x4000_0000
const rlimitRttime = 15

function schedule(
  wanted: "auto" | "none",
  native: Native | string,
): { readonly got: Scheduling; readonly items: readonly RealtimeItem[] } {
  const item = (got: string, reason: string): RealtimeItem => ({
    item: "scheduling",
    asked: wanted === "none" ? "plain" : `SCHED_FIFO ${fifoPriority}`,
    got,
    reason,
  })
  if (wanted === "none") return { got: "plain", items: [item("plain", "switched off by --scheduling none")] }
  const fifo = typeof native === "string" ? native : attempt(() => setPolicy(native, schedFifo, fifoPriority))
  if (fifo === undefined && typeof native !== "string") {
    return { got: "fifo", items: [item(`SCHED_FIFO ${fifoPriority}`, ""), guardRunaway(native)] }
  }
  const nice = attempt(() => beNice(native))
  const refused = `no SCHED_FIFO: ${fifo}`
  return nice === undefined
    ? { got: "nice", items: [item(`nice ${bestNice}`, refused)] }
    : { got: "plain", items: [item("plain", `${refused}; no nice ${bestNice}: ${nice}`)] }
}

/** Sets the policy of every thread. Their children start at normal priority. */
function setPolicy(native: Native, policy: number, priority: number): void {
  const setScheduler = native.declare("sched_setscheduler", "int", ["int", "int", "bytes"])
  for (const thread of threads()) {
    const own = isCompiler(thread) ? Math.min(priority, compilerPriority) : priority
    setScheduler(thread, policy | schedResetOnFork, words(4, [own]))
  }
}

function isCompiler(thread: number): boolean {
  return readFileSync(`/proc/self/task/${thread}/comm`, "utf8").includes("V8Worker")
}

/** A refusal costs only time, and is ignored. Children of an urgent process start at normal priority. */
function urgencySetter(native: Native): RealtimeReport["setUrgent"] {
  const setScheduler = native.declare("sched_setscheduler", "int", ["int", "int", "bytes"])
  return (pid, isUrgent) => {
    const [policy, priority] = isUrgent ? [schedFifo, urgentPriority] : [schedOther, 0]
    attempt(() => setScheduler(pid, policy | schedResetOnFork, words(4, [priority])))
  }
}

function beNice(native: Native | string): void {
  for (const thread of threads()) setPriority(thread, bestNice)
  if (typeof native !== "string") setPolicy(native, schedOther, 0)
}

function guardRunaway(native: Native): RealtimeItem {
  const setLimit = native.declare("setrlimit", "int", ["int", "bytes"])
  const limit = words(8, [runawayMicros, unlimited])
  const reason = attempt(() => setLimit(rlimitRttime, limit))
  const asked = `ends after ${runawayMicros / 1000} ms without a pause`
  return { item: "runaway-guard", asked, got: reason === undefined ? asked : "none", reason: reason ?? "" }
}

// Mapped files. They are locked when touched, so nothing is read now.

const mlockOnFault = 1

export function lockMappedFiles(native: Native | string): RealtimeItem {
  const item = (got: string, reason: string): RealtimeItem => ({
    item: "mapped-files",
    asked: "locked when touched",
    got,
    reason,
  })
  if (typeof native === "string") return item("not locked", native)
  const lock = native.declare("mlock2", "int", ["size", "size", "unsigned"])
  const maps = mappedFiles()
  const refusals = maps.flatMap(({ from, bytes }) => attempt(() => lock(from, bytes, mlockOnFault)) ?? [])
  const locked = maps.length - refusals.length
  return item(locked === 0 ? "not locked" : `${locked} of ${maps.length} locked`, refusals[0] ?? "")
}

interface MappedFile {
  readonly from: number
  readonly bytes: number
}

/** Parts of this process's memory that are mapped from files on a disk. */
function mappedFiles(): readonly MappedFile[] {
  return readFileSync("/proc/self/maps", "utf8")
    .split("\n")
    .flatMap((line) => {
      const [, start, end] =
        /^([0-9a-f]+)-([0-9a-f]+) \S+ \S+ \S+ [1-9]\d* +\/(?!dev\/|memfd:)/.exec(line) ?? []
      if (start === undefined || end === undefined) return []
      const from = Number.parseInt(start, 16)
      return [{ from, bytes: Number.parseInt(end, 16) - from }]
    })
}

// Free memory.

/** In ms. */
const trimEvery = 10_000

/**
 * glibc keeps freed memory as long as one block above it is in use. A single job of V8's compiler can leave
 * 20 MiB behind in this way. Returning that much takes about a millisecond.
 */
export function trimMemoryPeriodically(native: Native): void {
  const trim = native.declare("malloc_trim", "int", ["size"])
  setInterval(() => trim(0), trimEvery).unref()
}

// CPU affinity.

/** Size of a CPU set in bytes: 1024 CPUs, as in the C library. */
const setBytes = 128

function pin(
  processors: readonly number[],
  native: Native | string,
): { readonly items: readonly RealtimeItem[]; readonly forChildren: RealtimeReport["forChildren"] } {
  if (processors.length === 0) return { items: [], forChildren: (work) => work() }
  const item = (got: string, reason: string): RealtimeItem => ({
    item: "processors",
    asked: processors.join(" "),
    got,
    reason,
  })
  if (typeof native === "string") return { items: [item("any", native)], forChildren: (work) => work() }
  const set = native.declare("sched_setaffinity", "int", ["int", "size", "bytes"])
  const get = native.declare("sched_getaffinity", "int", ["int", "size", "bytes"])
  const own = processorSet(processors)
  const all = new Uint8Array(setBytes)
  const reason = attempt(() => {
    get(0, setBytes, all)
    for (const thread of threads()) set(thread, setBytes, own)
  })
  if (reason !== undefined) return { items: [item("any", reason)], forChildren: (work) => work() }
  const got = new Uint8Array(setBytes)
  get(0, setBytes, got)
  return {
    items: [item(processorsIn(got).join(" "), "")],
    forChildren: (work) => aroundFork(set, { own, all }, work),
  }
}

function aroundFork<T>(
  set: NativeFunction,
  { own, all }: { readonly own: Uint8Array; readonly all: Uint8Array },
  work: () => T,
): T {
  set(0, setBytes, all)
  try {
    return work()
  } finally {
    set(0, setBytes, own)
  }
}

function processorSet(processors: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(setBytes)
  for (const processor of processors) {
    bytes[processor >> 3] = (bytes[processor >> 3] ?? 0) | (1 << (processor & 7))
  }
  return bytes
}

function processorsIn(set: Uint8Array): readonly number[] {
  return [...set].flatMap((byte, index) =>
    Array.from({ length: 8 }, (_, bit) => bit).flatMap((bit) => ((byte >> bit) & 1 ? [index * 8 + bit] : [])),
  )
}

/** Highest number that `--processors` accepts, because it must fit into the set. */
export const processorMax = setBytes * 8 - 1

// Sleep states.

const latencyDevice = "/dev/cpu_dma_latency"

/** The kernel honours the request while the descriptor is open, which is until this process exits. */
function holdLatency(): RealtimeItem {
  const reason = attempt(() => writeSync(openSync(latencyDevice, "w"), words(4, [0])))
  const got = reason === undefined ? "held at 0 us" : "not held"
  return { item: "cpu-dma-latency", asked: "held at 0 us", got, reason: reason ?? "" }
}

/** Unsigned numbers in the machine's byte order, which is little-endian on both platforms. */
function words(size: 4 | 8, values: readonly (number | bigint)[]): Uint8Array {
  const bytes = Buffer.alloc(size * values.length)
  values.forEach((value, index) => {
    if (size === 4) bytes.writeUInt32LE(Number(value), index * size)
    else bytes.writeBigUInt64LE(BigInt(value), index * size)
  })
  return bytes
}
