/**
 * Reads files whose absence is normal: a process has exited, the kernel lacks a feature, or a note has not
 * been written yet. Not for files where "unreadable" must be told from "missing".
 */
import { accessSync, readdirSync, readFileSync } from "node:fs"
import { attempt, tryOr } from "../../../protocol/result.ts"

export function readOptional(path: string, encoding: BufferEncoding = "utf8"): string | undefined {
  return tryOr(() => readFileSync(path, encoding), undefined)
}

export function listOptional(directory: string): readonly string[] {
  return tryOr(() => readdirSync(directory), [])
}

export function canAccess(path: string, mode: number): boolean {
  return attempt(() => accessSync(path, mode)) === undefined
}
