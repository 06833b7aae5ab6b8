/**
 * Runs many seeds in parallel, one thread per CPU. A thread takes the next seed as soon as it has finished one.
 */
import { availableParallelism } from "node:os"
import { parentPort, Worker } from "node:worker_threads"
import { runDiskSeed } from "./faults/disk-run.ts"
import { type RunOptions, type RunResult, runSeed } from "./faults/run.ts"
import { withDrill } from "./paging/drill.ts"

type Seed = RunOptions & { readonly hasDiskFaults?: boolean }

export const runOne = (seed: Seed): RunResult =>
  withDrill(seed.hasDiskFaults ? runDiskSeed(seed) : runSeed(seed), seed)

/** Calls `each` for every result, in the order in which they come. */
export async function runOnAllProcessors(
  seeds: readonly Seed[],
  each: (result: RunResult) => void,
): Promise<void> {
  const waiting = seeds.values()
  const threads = Math.min(availableParallelism(), seeds.length)
  await Promise.all(Array.from({ length: threads }, () => runThread(waiting, each)))
}

function runThread(waiting: Iterator<Seed>, each: (result: RunResult) => void): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  const thread = new Worker(new URL(import.meta.url))
  const next = (): void => {
    const { value, done } = waiting.next()
    if (done !== true) return thread.postMessage(value)
    thread.terminate().then(() => resolve(), reject)
  }
  thread.on("message", (result: RunResult) => {
    each(result)
    next()
  })
  thread.on("error", reject)
  next()
  return promise
}

parentPort?.on("message", (seed: Seed) => parentPort?.postMessage(runOne(seed)))
