/** Temporary directories whose names carry the id of the process that created them, and that it may leave behind when it is killed. */
import { existsSync, readdirSync, rmSync } from "node:fs"
import { join } from "node:path"

export const memory = "/dev/shm"

/** A directory with a file of this name is kept, because a developer may want to inspect it. */
export const keptMark = "kept"

/** Removes entries of `folder` under the name `<prefix><process id>...`, unless the process still exists. */
export function removeOrphans(folder: string, prefix: string): void {
  if (!existsSync(folder)) return
  for (const name of readdirSync(folder)) {
    const id = name.startsWith(prefix) ? /^\d+/.exec(name.slice(prefix.length))?.[0] : undefined
    const path = join(folder, name)
    if (id === undefined || existsSync(`/proc/${id}`) || existsSync(join(path, keptMark))) continue
    rmSync(path, { recursive: true, force: true })
  }
}
