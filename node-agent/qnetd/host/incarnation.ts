/** Counts the starts of this program, so that the witness can tell which one is later. */
import { mkdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { unlessMissing } from "../../../protocol/result.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { wallNow } from "../../host/kernel/clock.ts"

/**
 * Stores and returns a number that no earlier start has used. It is at least the time in seconds, so it
 * increases even if the file was lost, and at least `step` above the last one. Throws the `node:fs` error if
 * it cannot be stored.
 */
export function raiseIncarnation(directory: string, cluster: string, node: number, step = 1): number {
  const path = join(directory, `${cluster}-${node}.starts`)
  const next = Math.max(storedIn(path) + step, Math.floor(wallNow() / 1_000))
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  replaceFileNow(path, `${next}\n`, { mode: 0o600, survives: "replacement" })
  return next
}

function storedIn(path: string): number {
  const stored = Number(unlessMissing(() => readFileSync(path, "utf8")))
  return Number.isSafeInteger(stored) ? stored : 0
}
