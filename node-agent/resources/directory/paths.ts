/**
 * Moves the operator's directories into the mounted image and out of it again (SPEC MD3, MD4). Each step can
 * be interrupted and repeated, and none deletes a file outside the image.
 *
 * The image has a copy of each directory in `paths/`. A file of the same name in `outside/` says that the
 * plain directory may be newer, because it is being copied in, or was given back. These functions run while
 * the mirror is disconnected, so it cannot be suspended.
 */
import { createHash } from "node:crypto"
import { accessSync, constants, existsSync, lstatSync, readdirSync } from "node:fs"
import { chmod, chown, mkdir, rename, rm, stat, writeFile } from "node:fs/promises"
import { basename, dirname, join } from "node:path"
import { millis } from "../../../protocol/units.ts"
import { syncDirectory } from "../../host/files/replace.ts"
import { listOptional, readOptional } from "../../host/kernel/optional-files.ts"
import { noTimeLimit } from "../../host/programs/outcome.ts"
import { ask, outputOf } from "../../host/programs/query.ts"
import type { Tools } from "../drbd/tools.ts"
import { mountsOf, userOf } from "../drbd/users.ts"

const originalSuffix = ".before-quorumbeat"

/** The copy of a directory. Its name is the path with `%` for `/`, shortened if that is too long. */
export function copyOf(mountPoint: string, path: string): string {
  const name = path.slice(1).replaceAll("%", "%%").replaceAll("/", "%")
  const hash = createHash("sha256").update(path).digest("hex").slice(0, 16)
  const isPlain = Buffer.byteLength(name) <= 200 && !path.includes("%")
  return join(mountPoint, "paths", isPlain ? name : `${name.slice(-50)}-${hash}`)
}

const markerOf = (mountPoint: string, path: string): string =>
  join(mountPoint, "outside", basename(copyOf(mountPoint, path)))

/** Throws if the directory exists and cannot be read. */
export function hasFiles(path: string): boolean {
  return existsSync(path) && readdirSync(path).length > 0
}

/** Makes sure that the image has the directory, and that nothing can be written beside it. */
export async function takeIn(mountPoint: string, path: string, tools: Tools, signal: AbortSignal) {
  const [copy, marker] = [copyOf(mountPoint, path), markerOf(mountPoint, path)]
  refuseOddPath(path)
  if (!existsSync(copy) || (existsSync(marker) && hasFiles(path))) {
    const user = userOf(path)
    const name = readOptional(`/proc/${user}/comm`)?.trim()
    if (user !== undefined) throw new Error(`${name} (process ${user}) still uses ${path}`)
    await mkdir(path, { recursive: true })
    await mkdir(join(copy, ".."), { recursive: true })
    await mark(marker)
    await rm(copy, { recursive: true, force: true })
    const unfinished = join(mountPoint, "unfinished")
    await copyAndCompare(path, unfinished, tools, signal)
    await rename(unfinished, copy)
    await syncDirectory(copy)
  }
  await cover(path)
  if (!existsSync(marker)) return
  await rm(marker)
  await syncDirectory(marker)
}

/** Returns false if the image has no copy of the directory. */
export async function giveBack(mountPoint: string, path: string, tools: Tools, signal: AbortSignal) {
  const [copy, marker] = [copyOf(mountPoint, path), markerOf(mountPoint, path)]
  if (!existsSync(copy)) return false
  if (existsSync(marker) && hasFiles(path)) return true
  await cover(path)
  const unfinished = `${path}.from-quorumbeat`
  try {
    await copyAndCompare(copy, unfinished, tools, signal)
  } catch (cause) {
    // The copy may have filled the disk.
    await rm(unfinished, { recursive: true, force: true })
    throw cause
  }
  await mark(marker)
  await setImmutable(path, false)
  await rename(unfinished, path)
  await syncDirectory(path)
  return true
}

/** Renames an original, and leaves an empty directory in which not even root can create a file. */
export async function cover(path: string): Promise<void> {
  refuseOddPath(path)
  if (isImmutable(path) && !hasFiles(path)) return
  if (hasFiles(path)) {
    const { uid, gid, mode } = await stat(path)
    if (isImmutable(path)) await setImmutable(path, false)
    await rename(path, originalsOf(path).next)
    await mkdir(path)
    await chown(path, uid, gid)
    await chmod(path, mode)
  }
  await mkdir(path, { recursive: true })
  await setImmutable(path, true)
  await syncDirectory(path)
}

/** Undoes `cover`, on a node whose service is gone. Does nothing to a directory that has files. */
export async function uncover(path: string, how: { readonly restoresOriginal: boolean }): Promise<void> {
  if (!isImmutable(path) || hasFiles(path)) return
  await setImmutable(path, false)
  const { last } = originalsOf(path)
  if (!how.restoresOriginal || last === undefined) return
  await rename(last, path)
  await syncDirectory(path)
}

/** The name of the newest original that was set aside, and a name for the next. */
export function originalsOf(path: string): { readonly last: string | undefined; readonly next: string } {
  const first = `${path}${originalSuffix}`
  const nameOf = (number: number): string => (number === 1 ? first : `${first}-${number}`)
  // An operator may have deleted an earlier one, so the first free number need not be the highest.
  const numbers = listOptional(dirname(path)).map((name) => {
    const number = Number(/-(\d+)$/.exec(name)?.[1] ?? 1)
    return name === basename(nameOf(number)) ? number : 0
  })
  const highest = numbers.reduce((one, other) => Math.max(one, other), 0)
  return { last: highest === 0 ? undefined : nameOf(highest), next: nameOf(highest + 1) }
}

/** A rename would move only a link, and a copy would take another file system along. */
function refuseOddPath(path: string): void {
  if (lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === false)
    throw new Error(`${path} is not a plain directory`)
  const mount = mountsOf("self").find(({ target }) => `${target}/`.startsWith(`${path}/`))
  if (mount !== undefined) throw new Error(`another file system is mounted on ${mount.target}`)
}

function isImmutable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK)
    return false
  } catch (cause) {
    return (cause as NodeJS.ErrnoException).code === "EPERM"
  }
}

async function setImmutable(path: string, isOn: boolean): Promise<void> {
  outputOf(await ask({ program: ["chattr", isOn ? "+i" : "-i", path], timeLimit: millis(60_000) }))
}

async function mark(marker: string): Promise<void> {
  await mkdir(join(marker, ".."), { recursive: true })
  await writeFile(marker, "", { flush: true })
  await syncDirectory(marker)
}

/** `tar` compares contents, owners, modes and times, and passes over sockets, as `diff` would not. */
const copyScript = `set -e -o pipefail
rm -rf --one-file-system "$2"
cp -a -T "$1" "$2"
sync -f "$2"
tar -C "$1" --numeric-owner --sparse --warning=no-file-ignored -cf - . | tar -C "$2" --numeric-owner -df -`

/** `to` is a name of the agent's own, where only an unfinished copy can be. */
function copyAndCompare(from: string, to: string, tools: Tools, signal: AbortSignal): Promise<void> {
  return tools.change(["bash", "-c", copyScript, `the copy of ${from}`, from, to], signal, noTimeLimit)
}
