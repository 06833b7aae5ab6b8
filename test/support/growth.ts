/** Measures how the cost of reading grows with the length of the input. */
import { loadNative } from "../../node-agent/host/kernel/native.ts"

/** Eight times the input: a factor of 8 is linear, and 64 is quadratic. */
const factor = 8
/** Between the two, with room for garbage collection and for a logarithm. */
export const growthMax = 26

/** How long the measurement may wait for a quiet moment, in nanoseconds of CPU time. */
const patience = 1_000_000_000

type Reader = (text: string) => unknown

/**
 * How many times longer `read` takes for an input of `length` than for an eighth of it. A linear cost can jump
 * once between these lengths, when the data outgrows a cache of the processor. A quadratic cost keeps growing,
 * so a high result is checked with an input that is eight times as long again.
 */
export function growthOf(input: (length: number) => string, length: number, read: Reader): number {
  const growth = growthBetween(input(length / factor), input(length), read)
  if (growth < growthMax) return growth
  const further = growthBetween(input(length), input(length * factor), read)
  // A reader that refuses the longest input without reading it has shown nothing.
  return further < factor / 2 ? growth : further
}

/**
 * Compares the CPU time of this thread. Garbage collection, page faults and a busy sibling core only add to that
 * time, often for many calls in a row. So the two inputs take turns, and the best run of each counts.
 */
function growthBetween(small: string, large: string, read: Reader): number {
  read(small)
  const [readLarge, readSmall] = [() => read(large), () => read(small)]
  const from = threadTime()
  let [costOfLarge, costOfSmall] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]
  for (let round = 1; ; round += 1) {
    costOfLarge = Math.min(costOfLarge, costOfOne(readLarge))
    costOfSmall = Math.min(costOfSmall, costOfOne(readSmall), costOfOne(readSmall))
    const growth = costOfLarge / costOfSmall
    if (growth < growthMax || (round >= 4 && threadTime() - from > patience)) return growth
  }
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
