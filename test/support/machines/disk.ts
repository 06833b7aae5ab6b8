/** A directory of a machine that a test can reach from outside, limit in size, and fill. */
import { execFileSync } from "node:child_process"
import { appendFileSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"

export interface DiskPlan {
  /** The mount point on the machine. Without one, the machine uses the same path as the test. */
  readonly place?: string
  /** The user and group that own it. */
  readonly owner?: string
  /** A disk with a size is a tmpfs. Only such a disk can be filled. */
  readonly bytes?: number
  /** The number of inodes of a disk with a size. */
  readonly files?: number
  /** A power failure empties it, like /run. */
  readonly isVolatile?: boolean
}

export class Disk {
  /** The path for programs outside the machine. */
  readonly folder: string
  readonly plan: DiskPlan

  /** Keeps what is already in the directory. */
  constructor(folder: string, plan: DiskPlan) {
    this.folder = folder
    this.plan = plan
    const { place, owner, bytes, files } = plan
    mkdirSync(folder, { recursive: true })
    if (place !== undefined) mkdirSync(place, { recursive: true })
    if (bytes !== undefined) {
      const mode = (statSync(folder).mode & 0o777).toString(8)
      const options = `size=${bytes},mode=${mode}${files === undefined ? "" : `,nr_inodes=${files}`}`
      // The shell's working directory is still the directory below the mount.
      const mount = 'cd "$0" && mount -t tmpfs -o "$1" none "$0" && cp --archive . "$0"'
      execFileSync("sh", ["-c", mount, folder, options])
    }
    if (owner !== undefined) execFileSync("chown", [`${owner}:`, folder])
  }

  /** Fills it until no byte can be written. */
  fill(): void {
    for (let size = Math.min(this.#limit("bytes"), 2 ** 24); size > 0; size = Math.floor(size / 2)) {
      const bytes = Buffer.alloc(size)
      untilFull(() => appendFileSync(join(this.folder, "filling"), bytes))
    }
  }

  /** Uses up the inodes, so that no file can be created. Existing files can still grow. */
  takeAllFiles(): void {
    const folder = join(this.folder, "many")
    this.#limit("files")
    mkdirSync(folder, { recursive: true })
    let count = readdirSync(folder).length
    untilFull(() => writeFileSync(join(folder, `${count++}`), ""))
  }

  /** Undoes `fill` and `takeAllFiles`. */
  free(): void {
    for (const name of ["filling", "many"]) rmSync(join(this.folder, name), { recursive: true, force: true })
  }

  /** Deletes everything on it. */
  erase(): void {
    for (const name of readdirSync(this.folder)) rmSync(join(this.folder, name), { recursive: true })
  }

  remove(): void {
    if (this.plan.bytes !== undefined) execFileSync("umount", ["--lazy", this.folder])
  }

  #limit(key: "bytes" | "files"): number {
    const limit = this.plan.bytes === undefined ? undefined : this.plan[key]
    if (limit === undefined) throw new Error(`${this.folder} has no limit of ${key}: the host would fill up`)
    return limit
  }
}

function untilFull(write: () => void): void {
  try {
    for (;;) write()
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== "ENOSPC") throw cause
  }
}
