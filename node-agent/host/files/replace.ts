/**
 * Replaces files atomically: the new content goes to `<path>.new`, which is then renamed. Readers see either
 * the old or the new content, never a partial file, whatever happens to this process.
 *
 * `survives` says what is guaranteed after a power failure:
 *
 * - `nothing`: the file may be empty or missing afterwards. For files that only matter until the next boot.
 * - `content`: the file is complete afterwards, but may be the old one.
 * - `replacement`: once the function has returned, the new file is durable.
 */
import { closeSync, fsyncSync, openSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { open, rename, writeFile } from "node:fs/promises"
import { dirname } from "node:path"
import { attempt } from "../../../protocol/result.ts"

export interface Replacement {
  readonly mode: number
  readonly survives: "nothing" | "content" | "replacement"
}

/** Blocks until the file is replaced. On failure, throws the error of `node:fs` and leaves the old file. */
export function replaceFileNow(path: string, content: string, { mode, survives }: Replacement): void {
  // With text in UTF-8, Node writes a file in one native call, which ignores `flush`.
  if (survives === "nothing") writeFileSync(`${path}.new`, content, { mode, encoding: "utf8" })
  else writeFileSync(`${path}.new`, Buffer.from(content), { mode, flush: true })
  renameSync(`${path}.new`, path)
  if (survives === "replacement") flushDirectoryOf(path)
}

/** Durably creates a file that must not exist yet. Throws the error of `node:fs`. */
export function createFileNow(path: string, content: string, mode: number): void {
  writeFileSync(path, Buffer.from(content), { flag: "wx", mode, flush: true })
  flushDirectoryOf(path)
}

export function flushDirectoryOf(path: string): void {
  const directory = openSync(dirname(path), "r")
  try {
    fsyncSync(directory)
  } finally {
    closeSync(directory)
  }
}

/** Like `replaceFileNow`, without blocking. The caller must not replace the same file concurrently. */
export async function replaceFile(
  path: string,
  content: string,
  { mode, survives }: Replacement,
): Promise<void> {
  await writeFile(`${path}.new`, content, { mode, flush: survives !== "nothing" })
  await rename(`${path}.new`, path)
  if (survives === "replacement") await syncDirectory(path)
}

/**
 * Deletes a file, which works even on a full disk. Returns `false` if it may still exist, for example on a
 * read-only file system.
 */
export function removeQuietly(path: string): boolean {
  return attempt(() => rmSync(path, { force: true })) === undefined
}

export async function syncDirectory(file: string): Promise<void> {
  const directory = await open(dirname(file), "r")
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}
