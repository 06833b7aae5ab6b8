/**
 * Creates and removes the data directory and the files beside it. Their parent often belongs to root, as
 * `/srv` does, so that the owner of the data cannot do it.
 */
import {
  closeSync,
  existsSync,
  fchownSync,
  lchownSync,
  lstatSync,
  mkdirSync,
  openSync,
  realpathSync,
  rmSync,
} from "node:fs"
import { userInfo } from "node:os"
import { dirname } from "node:path"
import { flushDirectoryOf } from "../../../host/files/replace.ts"
import type { Owner } from "../owner.ts"

/** Creates a missing directory for the owner. Does nothing where that is left to the owner's own commands. */
export function provideDirectory(owner: Owner, path: string): void {
  if (existsSync(path) || !isInRootsFolder(path)) return
  mkdirSync(dirname(path), { recursive: true, mode: 0o755 })
  mkdirSync(path, { mode: 0o700 })
  lchownSync(path, owner.user, owner.group)
}

/** The same for an empty file. */
export function provideFile(owner: Owner, path: string): void {
  if (existsSync(path) || !isInRootsFolder(path)) return
  mkdirSync(dirname(path), { recursive: true, mode: 0o755 })
  const file = openSync(path, "wx", 0o600)
  try {
    fchownSync(file, owner.user, owner.group)
  } finally {
    closeSync(file)
  }
  flushDirectoryOf(path)
}

/** Removes what `provideFile` has created. */
export function withdrawFile(path: string): void {
  if (!isInRootsFolder(path)) return
  rmSync(path, { force: true })
  flushDirectoryOf(path)
}

/** Whether only root decides where the path leads. Otherwise a symlink could send root to any directory. */
function isInRootsFolder(path: string): boolean {
  const above = foldersAbove(path).filter((folder) => lstatSync(folder, { throwIfNoEntry: false }))
  const real = realpathSync(above[0] ?? "/")
  return userInfo().uid === 0 && [...above, real, ...foldersAbove(real)].every(isRoots)
}

function foldersAbove(path: string): readonly string[] {
  return path === dirname(path) ? [] : [dirname(path), ...foldersAbove(dirname(path))]
}

function isRoots(path: string): boolean {
  const found = lstatSync(path)
  const isShared = (found.mode & 0o022) !== 0 && (found.mode & sticky) === 0
  return found.uid === 0 && (found.isSymbolicLink() || !isShared)
}

const sticky = 0o1000
