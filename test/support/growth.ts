/** Measures how the cost of reading grows with the length of the input. */
import { loadNative } from "../../node-agent/host/kernel/native.ts"

/** Eight times the input: a factor of 8 is linear, and 64 is quadratic. */
const factor = 8
/** Between the two, with room for garbage collection and for a logarithm. */
export const growthMax = 26

/**
 * How many times longer `read` takes for an input of `length` than for an eighth of it. Counts the CPU
 * time of this thread, so other work on the machine does not matter. Takes the best of several runs, unless one is enough.
 */
export function growthOf(
  input: (length: number) => string,
  length: number,
  read: (text: string) => unknown,
): number {
  const [small, large] = [input(length / factor), input(length)]
  read(small)
  const [readLarge, readSmall] = [() => read(large), () => read(small)]
  // Garbage collection can only make the growth look too high, unless it falls into both short measurements.
  const costOfLarge = costOfOne(readLarge)
  const estimate = costOfLarge / Math.min(costOfOne(readSmall), costOfOne(readSmall))
  return estimate < growthMax ? estimate : costOf(readLarge) / costOf(readSmall)
}

/** Nanoseconds per call: the best of several runs. */
function costOf(work: () => unknown): number {
  return Math.min(...Array.from({ length: 4 }, () => costOfOne(work)))
}

/** The mean of enough calls to take a millisecond. */
function costOfOne(work: () => unknown): number {
  const from = threadTime()
  for (let calls = 1; ; calls += 1) {
    work()
    const spent = threadTime() - from
    if (spent > 1_000_000) return spent / calls
  }
}

const native = await loadNative()
if (native.kind === "error") throw new Error(native.error)
const clockGetTime = native.value.declare("clock_gettime", "int", ["int", "bytes"])
const clockOfThread = 3
const time = Buffer.alloc(16)

/** In nanoseconds. `process.threadCpuUsage` counts in steps of some milliseconds. */
function threadTime(): number {
  clockGetTime(clockOfThread, time)
  return Number(time.readBigInt64LE(0)) * 1_000_000_000 + Number(time.readBigInt64LE(8))
}
