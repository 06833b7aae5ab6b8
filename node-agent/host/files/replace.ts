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
import { appendFile, link, open, rename, rm, stat, writeFile } from "node:fs/promises"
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

/** Allocates two files of at least `bytes` each for `replaceFromReserve`. */
export async function keepReserve(path: string, bytes: number, mode: number): Promise<void> {
  for (const reserve of reservesOf(path)) {
    const { size } = await stat(reserve).catch(() => ({ size: 0 }))
    // An interrupted replacement leaves a reserve as `<path>.new`, which `replaceFile` then renames.
    if (size >= bytes || (size > 0 && (await isSameFile(reserve, path)))) continue
    await appendFile(reserve, " ".repeat(bytes - size), { mode, flush: true })
  }
}

/**
 * Durably replaces a file without allocating or freeing a block, so no other writer can take the space. The
 * reserve that is not in use is overwritten, and `path` becomes a hard link to it. `padded` returns the
 * content with at least the given length.
 */
export async function replaceFromReserve(path: string, padded: (bytes: number) => string): Promise<void> {
  const [first, second] = reservesOf(path)
  const reserve = (await isSameFile(first, path)) ? second : first
  // After an interrupted replacement, the disk may still have this reserve as `path`.
  await syncDirectory(path)
  await writeFile(reserve, padded((await stat(reserve)).size), { flag: "r+", flush: true })
  await rm(`${path}.new`, { force: true })
  await link(reserve, `${path}.new`)
  await rename(`${path}.new`, path)
  await syncDirectory(path)
}

async function isSameFile(a: string, b: string): Promise<boolean> {
  return (await stat(a, { bigint: true })).ino === (await stat(b, { bigint: true })).ino
}

function reservesOf(path: string): readonly [string, string] {
  return [`${path}.reserve-1`, `${path}.reserve-2`]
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
