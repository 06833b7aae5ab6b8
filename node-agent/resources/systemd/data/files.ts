/**
 * Looks for data in the open files of processes, and in directories. Each search is bounded, and asks
 * `isWanted` before it touches a path, because a network file system can hang.
 */
import { lstat, opendir, readdir, readlink, stat } from "node:fs/promises"
import { dirname, join } from "node:path"

export type PathFilter = (path: string) => boolean

/** A server opens its files before its connections, so they have the low numbers. */
const descriptorsMax = 512
const entriesMax = 500

/** Files and processes may vanish at any time. */
export const missing = (): undefined => undefined

/** The files that the process has open for writing, apart from its standard streams. */
export async function writtenFiles(pid: number, isWanted: PathFilter): Promise<readonly string[]> {
  const descriptors = ((await readdir(`/proc/${pid}/fd`).catch(missing)) ?? [])
    .map(Number)
    .filter((descriptor) => descriptor > 2 && descriptor < descriptorsMax)
  const files: string[] = []
  for (const descriptor of descriptors) {
    const link = `/proc/${pid}/fd/${descriptor}`
    const path = await readlink(link).catch(missing)
    if (path === undefined || !isWanted(path)) continue
    // The mode of the link is that with which the file was opened.
    if ((((await lstat(link).catch(missing))?.mode ?? 0) & 0o200) === 0) continue
    const opened = await stat(link).catch(missing)
    // The path of a deleted file, or of one in a container, names no file of this machine.
    if (opened?.isFile() && opened.ino === (await stat(path).catch(missing))?.ino) files.push(path)
  }
  return files
}

/** The files below a directory that are not empty, the nearest first. */
export async function* filesBelow(top: string, isWanted: PathFilter): AsyncGenerator<string> {
  const directories = [top]
  let entries = 0
  for (const directory of directories)
    for await (const entry of (await opendir(directory).catch(missing)) ?? []) {
      entries += 1
      if (entries > entriesMax) return
      const path = join(directory, entry.name)
      if (!isWanted(path)) continue
      if (entry.isDirectory()) directories.push(path)
      else if (entry.isFile() && (await lstat(path).catch(missing))?.size) yield path
    }
}

/** A directory of a service's user counts even if it is empty: many servers save only at exit. */
export async function holdsData(directory: string, isWanted: PathFilter): Promise<boolean> {
  const found = await stat(directory).catch(missing)
  if (!found?.isDirectory()) return false
  if (found.uid !== 0) return true
  for await (const _ of filesBelow(directory, isWanted)) return true
  return false
}

const ofManyPrograms = /^\/(etc|home|opt|root|srv|var(\/(lib(\/misc)?|local|spool))?)?$/

/** What to name for a file: its directory, unless other programs use that too. */
export function placeOf(file: string): string {
  return ofManyPrograms.test(dirname(file)) ? file : dirname(file)
}

export const databaseFile = /\.(db3?|sqlite3?|[mr]db)$/
