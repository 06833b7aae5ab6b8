/**
 * Accesses files and runs commands as the user that owns the data directory.
 *
 * The agent runs as root, and the owner can replace its own directories and files with symlinks. So the agent
 * only changes files that the owner could change too, and leaves the rest to commands that run as the owner.
 */
import {
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  fsyncSync,
  lstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs"
import { userInfo } from "node:os"
import { basename, dirname, isAbsolute, join } from "node:path"
import { codeOf } from "../../../protocol/result.ts"

export interface Owner {
  readonly user: number
  readonly group: number
  readonly name: string
}

const root = 0

/** The owner of a directory or of its nearest existing parent. If that is root, the user `postgres`. */
export function ownerOf(directory: string): Owner {
  const self = userInfo()
  if (self.uid !== root) return { user: self.uid, group: self.gid, name: self.username }
  for (let folder = directory; ; folder = dirname(folder)) {
    const { uid } = statSync(folder, { throwIfNoEntry: false }) ?? {}
    if (uid === undefined) continue
    const owner = userWhere((name, id) => (uid === root ? name === "postgres" : id === uid))
    if (owner.name !== "postgres") assertOwnLinks(owner, folder)
    return owner
  }
}

/** With a symlink, any user could otherwise choose as whom the agent runs programs. The path must exist. */
function assertOwnLinks(owner: Owner, path: string): void {
  if (path === dirname(path)) return
  assertOwnLinks(owner, dirname(path))
  const link = path.replace(/\/+$/, "")
  const found = lstatSync(link)
  if (!found.isSymbolicLink()) return
  if (found.uid !== root && found.uid !== owner.user)
    throw new Error(`the symlink ${path} must belong to root or to ${owner.name}, who owns the data`)
  const target = readlinkSync(link)
  assertOwnLinks(owner, isAbsolute(target) ? target : `${dirname(path)}/${target}`)
}

function userWhere(isMeant: (name: string, id: number) => boolean): Owner {
  for (const line of readFileSync("/etc/passwd", "utf8").split("\n")) {
    const [name = "", , user = "", group = ""] = line.split(":")
    if (name !== "" && isMeant(name, Number(user))) return { name, user: Number(user), group: Number(group) }
  }
  throw new Error("the data directory belongs to root, and there is no user postgres")
}

/** The command line that runs a program as the owner, with the owner's supplementary groups. */
export function asOwner({ user, group }: Owner, program: readonly string[]): readonly string[] {
  if (userInfo().uid !== root) return program
  return ["setpriv", `--reuid=${user}`, `--regid=${group}`, "--init-groups", "--", ...program]
}

/** `undefined` if there is no such file. */
export function readOwned(path: string): string | undefined {
  return withFile(path, (descriptor) => readFileSync(descriptor, "utf8"))
}

/**
 * Calls `read`, unless there is no such file. Refuses a FIFO or a device, because reading it could block the
 * control process, and with it all services of the node.
 */
export function withFile<T>(path: string, read: (descriptor: number) => T, flags = 0): T | undefined {
  let descriptor: number
  try {
    // Opening a device can have an effect.
    if (!statSync(path).isFile()) throw new Error(`${path} is not a regular file`)
    descriptor = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK | flags)
  } catch (cause) {
    if (codeOf(cause) === "ENOENT") return undefined
    throw cause
  }
  try {
    if (!fstatSync(descriptor).isFile()) throw new Error(`${path} is not a regular file`)
    return read(descriptor)
  } finally {
    closeSync(descriptor)
  }
}

/**
 * Replaces a file atomically and durably, if its content changes. By default the group can read it if it can
 * read the directory, because a backup tool that runs as another user needs every file.
 */
export function editOwned(owner: Owner, path: string, edit: (text: string) => string, mode?: number): void {
  inFolder(owner, dirname(path), (folder, descriptor) => {
    const file = join(folder, basename(path))
    const previous = readFileOf(owner, file)
    const text = edit(previous ?? "")
    if (text === previous) return
    const draft = `${file}.quorumbeat`
    rmSync(draft, { force: true })
    const output = openSync(draft, "wx", 0o600)
    try {
      fchmodSync(output, mode ?? 0o600 | (fstatSync(descriptor).mode & 0o040))
      writeFileSync(output, text)
      if (userInfo().uid === root) fchownSync(output, owner.user, owner.group)
      fsyncSync(output)
    } finally {
      closeSync(output)
    }
    renameSync(draft, file)
    fsyncSync(descriptor)
  })
}

/** Throws the reason why `editOwned` would refuse this file. */
export function assertEditable(owner: Owner, path: string): void {
  for (const each of [path, dirname(path)])
    if (statSync(each).uid !== owner.user) throw new Error(`${each} does not belong to ${owner.name}`)
}

/** Creates an empty file without waiting for the disk. */
export function touchOwned(owner: Owner, path: string): void {
  removeOwned(owner, path)
  inFolder(owner, dirname(path), (folder) => {
    const descriptor = openSync(join(folder, basename(path)), "wx")
    if (userInfo().uid === root) fchownSync(descriptor, owner.user, owner.group)
    closeSync(descriptor)
  })
}

/** Creates a directory with the permissions of its parent, unless it exists. */
export function makeOwnedFolder(owner: Owner, path: string): void {
  inFolder(owner, dirname(path), (folder, parent) => {
    const own = join(folder, basename(path))
    if (mkdirSync(own, { recursive: true, mode: 0o700 }) === undefined) return
    const descriptor = openSync(own, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW)
    try {
      if (userInfo().uid === root) fchownSync(descriptor, owner.user, owner.group)
      fchmodSync(descriptor, fstatSync(parent).mode & 0o750)
    } finally {
      closeSync(descriptor)
    }
  })
}

export function removeOwned(owner: Owner, path: string): void {
  inFolder(owner, dirname(path), (folder) => rmSync(join(folder, basename(path)), { force: true }))
}

/**
 * Calls `work` with a path that refers to this directory even if it is renamed or replaced. The directory
 * must belong to the owner, who could otherwise trick root into changing files elsewhere.
 */
function inFolder(owner: Owner, path: string, work: (folder: string, descriptor: number) => void): void {
  const descriptor = openSync(path, constants.O_RDONLY | constants.O_DIRECTORY)
  try {
    assertOwned(owner, path, descriptor)
    work(`/proc/self/fd/${descriptor}`, descriptor)
  } finally {
    closeSync(descriptor)
  }
}

function readFileOf(owner: Owner, path: string): string | undefined {
  const read = (descriptor: number): string => {
    assertOwned(owner, path, descriptor)
    return readFileSync(descriptor, "utf8")
  }
  return withFile(path, read, constants.O_NOFOLLOW)
}

function assertOwned({ user, name }: Owner, path: string, descriptor: number): void {
  if (fstatSync(descriptor).uid !== user) throw new Error(`${path} does not belong to ${name}`)
}
