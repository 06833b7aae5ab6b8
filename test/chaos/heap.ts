/** Measures what a Node process still holds after a full garbage collection, without any help from its program. */
import { existsSync, readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { waitFor } from "../support/cluster/waiting.ts"

const fileIn = (directory: string): string => join(directory, "heap.txt")

/** The environment of the processes to measure. The probe is JavaScript, so that they need not load a compiler. */
export function withHeapProbe(directory: string): Readonly<Record<string, string>> {
  // Buffers that one collection has found are counted until the next.
  const probe = `process.on("SIGUSR2", () => {
    gc()
    setTimeout(() => {
      gc()
      const { heapUsed, external } = process.memoryUsage()
      process.getBuiltinModule("fs").writeFileSync(${JSON.stringify(fileIn(directory))}, String(heapUsed + external))
    }, 300)
  })`
  return { NODE_OPTIONS: `--expose-gc --import=data:text/javascript,${encodeURIComponent(probe)}` }
}

/** In MiB, with the buffers that the heap refers to. Ask the processes of one directory one after the other. */
export async function liveHeapOf(pid: number, directory: string): Promise<number> {
  const file = fileIn(directory)
  rmSync(file, { force: true })
  process.kill(pid, "SIGUSR2")
  const bytes = await waitFor(
    { what: `process ${pid} reports its heap`, limit: 30_000 },
    () => (existsSync(file) && readFileSync(file, "utf8")) || undefined,
  )
  return Number(bytes) / 2 ** 20
}
