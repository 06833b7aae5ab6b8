/**
 * Reads files whose absence is normal: a process has exited, the kernel lacks a feature, or a note has not
 * been written yet. Not for files where "unreadable" must be told from "missing".
 */
import { accessSync, readdirSync, readFileSync } from "node:fs"

export function readOptional(path: string, encoding: BufferEncoding = "utf8"): string | undefined {
  try {
    return readFileSync(path, encoding)
  } catch {
    return undefined
  }
}

export function listOptional(directory: string): readonly string[] {
  try {
    return readdirSync(directory)
  } catch {
    return []
  }
}

export function canAccess(path: string, mode: number): boolean {
  try {
    accessSync(path, mode)
    return true
  } catch {
    return false
  }
}
