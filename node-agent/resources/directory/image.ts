/**
 * The two files that DRBD uses in place of a disk, and their loop devices (SPEC MD1, MD2).
 *
 * The image is synchronous, because DRBD completes an empty flush without waiting for the peer. It has no
 * holes, so a full disk beneath cannot fail a write.
 */
import { existsSync, realpathSync, writeFileSync } from "node:fs"
import { mkdir, rename, rm, stat, statfs, writeFile } from "node:fs/promises"
import { release } from "node:os"
import { basename, dirname, join } from "node:path"
import { attempt } from "../../../protocol/result.ts"
import { syncDirectory } from "../../host/files/replace.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { listOptional, readOptional } from "../../host/kernel/optional-files.ts"
import type { Drbd } from "../drbd/commands.ts"
import { storeLine } from "../drbd/records.ts"
import type { Tools } from "../drbd/tools.ts"
import { mountsOf } from "../drbd/users.ts"
import type { DirectoryResource } from "./description.ts"
import { resyncFile, resyncStates } from "./resync-check.ts"
import { firstStamp, stampBlock, stampFile } from "./stamp.ts"

export const megabyte = 2 ** 20

/** In MB. DRBD's bitmap takes 32 MB for the largest image. */
export const metadataSize = 36

/** In MB: what an image must leave free on the disk beneath. */
const roomLeft = 32

export const dataImage = (images: string): string => join(images, "data.img")
export const mountPoint = (images: string): string => join(images, "mnt")

/** Why images cannot be kept in this directory, which need not exist yet. */
export function storageProblem(images: string): string | undefined {
  const existing = realpathSync(nearestExisting(images))
  const mount = mountsOf("self").findLast(({ target }) => `${existing}/`.startsWith(join(target, "/")))
  if (mount?.type === "ext4" && !mount.options.some((each) => /^(nobarrier|data=journal)$/.test(each)))
    return undefined
  const found = mount?.type === "ext4" ? "ext4 with nobarrier or data=journal" : (mount?.type ?? "unknown")
  return `${images} is on ${found}, but the image of a mirror is only known to be safe on ordinary ext4`
}

function nearestExisting(path: string): string {
  return existsSync(path) ? path : nearestExisting(dirname(path))
}

/**
 * In older kernels, a loop device with direct I/O ignores that its file is synchronous, and one without syncs
 * each page by itself. They also pass on discards that are turned off, which punches holes.
 */
export function kernelProblem(version = release()): string | undefined {
  const [major = 0, minor = 0] = version.split(".").map((part) => Number.parseInt(part, 10))
  if (major > 6 || (major === 6 && minor >= 1)) return undefined
  return `a mirror needs Linux 6.1 or later, but this is ${version}: install a newer kernel, such as linux-generic-hwe-22.04 on Ubuntu 22.04`
}

/** `diverged`: it may have acknowledged writes that the primary lacks. `replaced`: an operator gave it up. */
export type SetAside = "diverged" | "replaced"

const readme = `This node's earlier copy of a mirrored directory. It may have writes that the primary lacks. To read it:

    mount -o loop data.img /mnt && ls /mnt/paths

Unmount it, and delete this directory when you no longer need it.
`

export class Image {
  readonly #images: string
  readonly #minor: number
  readonly #data: string
  readonly #meta: string
  readonly #tools: Tools

  constructor({ images, minor }: DirectoryResource, tools: Tools) {
    this.#images = images
    this.#minor = minor
    this.#data = dataImage(images)
    this.#meta = join(images, "meta.img")
    this.#tools = tools
  }

  get exists(): boolean {
    return existsSync(this.#data)
  }

  /** In MB. */
  async size(): Promise<number> {
    return (await stat(this.#data)).size / megabyte
  }

  /** Throws unless the disk beneath has room for this many MB more. */
  async needRoom(size: number): Promise<void> {
    const { bavail, bsize } = await statfs(nearestExisting(this.#images))
    const free = Math.floor((bavail * bsize) / megabyte)
    if (free < size + roomLeft)
      throw new Error(
        `the image needs ${Math.ceil(size + roomLeft)} MB in ${this.#images}, but ${free} MB are free`,
      )
  }

  /** Makes an image with an empty file system. It gets its name last, so an interruption leaves none. */
  async create(size: number, drbd: Drbd, signal: AbortSignal): Promise<void> {
    const [unfinished, contents] = [`${this.#data}.new`, join(this.#images, "contents.new")]
    // A takeover must work on a full disk, so the mount point is made now.
    await mkdir(mountPoint(this.#images), { recursive: true, mode: 0o700 })
    for (const path of [unfinished, contents, this.#meta]) await rm(path, { recursive: true, force: true })
    await this.needRoom(size + metadataSize)
    await mkdir(contents)
    await writeFile(join(contents, stampFile), stampBlock(firstStamp))
    for (const path of [unfinished, this.#meta]) await writeFile(path, "", { mode: 0o600 })
    await this.#allocate(unfinished, size, signal)
    await this.#allocate(this.#meta, metadataSize, signal)
    // The features are named, because the other node may have an older kernel than this node's tools expect.
    const features = "none,has_journal,ext_attr,resize_inode,dir_index,filetype,extent,flex_bg,sparse_super"
    // One for each 16 kB of whole block groups, because a group gets no more inodes when the image grows.
    const inodes = Math.ceil(size / 128) * 8_192
    const format = [
      ...["mke2fs", "-q", "-F", "-t", "ext4", "-b", "4096", "-I", "256", "-N", String(inodes), "-m", "0"],
      ...["-O", `${features},large_file,huge_file,dir_nlink,extra_isize,metadata_csum,64bit`],
      ...["-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", "-d", contents, unfinished],
    ]
    await this.#tools.change(format, signal)
    await rm(contents, { recursive: true })
    await drbd.createMetadata(this.#minor, await this.#loop(this.#meta, signal), signal)
    await this.detach()
    await storeLine(resyncFile(this.#images), resyncStates.complete)
    await this.#tools.change(["sync", unfinished, this.#meta], signal)
    await rename(unfinished, this.#data)
    for (const path of [this.#data, this.#images, dirname(this.#images)]) await syncDirectory(path)
  }

  /** Returns the loop devices. An image from a backup may have holes, and lack its attribute. */
  async attach(signal: AbortSignal): Promise<{ readonly data: string; readonly meta: string }> {
    await this.#tools.change(["chattr", "+S", this.#data], signal)
    await this.fillHoles(signal)
    return { data: await this.#loop(this.#data, signal), meta: await this.#loop(this.#meta, signal) }
  }

  async detach(): Promise<void> {
    const loops = [this.#data, this.#meta].flatMap(loopsOf)
    if (loops.length > 0) await this.#tools.end(["losetup", "--detach", ...loops])
  }

  async fillHoles(signal?: AbortSignal): Promise<void> {
    for (const path of [this.#data, this.#meta]) {
      const { size, blocks } = await stat(path)
      if (blocks * 512 < size) await this.#allocate(path, size / megabyte, signal)
    }
  }

  /** Adds zeros to the image, which may be in use. Does nothing if it is large enough. */
  async grow(size: number): Promise<void> {
    const missing = size - (await this.size())
    if (missing > 0) {
      await this.needRoom(missing)
      await this.#allocate(this.#data, size)
    }
    for (const loop of loopsOf(this.#data))
      if (sizeOfDevice(basename(loop)) < size) await this.#tools.change(["losetup", "--set-capacity", loop])
  }

  /** Moves the detached image into a new directory beside it, and returns that. */
  async setAside(why: SetAside): Promise<string> {
    const date = new Date(wallNow()).toISOString().replace(/\D/g, "").slice(0, 14)
    const directory = join(this.#images, `${why}-${date}`)
    await mkdir(directory)
    await writeFile(join(directory, "README"), readme)
    // Without this file the node has no image, and makes a new one with new metadata.
    await rename(this.#data, dataImage(directory))
    await syncDirectory(dataImage(directory))
    await syncDirectory(this.#data)
    return directory
  }

  /** The newest directory that `setAside` has made for this reason. */
  lastSetAside(why: SetAside): string | undefined {
    const names = listOptional(this.#images).filter((name) => name.startsWith(`${why}-`))
    return names
      .toSorted()
      .map((name) => join(this.#images, name))
      .at(-1)
  }

  async delete(): Promise<void> {
    await rm(this.#data, { force: true })
    await syncDirectory(this.#data)
  }

  async #allocate(path: string, size: number, signal?: AbortSignal): Promise<void> {
    await this.#tools.change(["fallocate", "--length", String(size * megabyte), path], signal)
    await this.#tools.change(["sync", path], signal)
  }

  async #loop(path: string, signal: AbortSignal): Promise<string> {
    if (loopsOf(path).length === 0)
      await this.#tools.change(["losetup", "--find", "--direct-io=on", path], signal)
    const [loop] = loopsOf(path)
    if (loop === undefined) throw new Error(`${path} has no loop device`)
    const device = `/sys/block/${basename(loop)}`
    if (readOptional(`${device}/loop/dio`)?.trim() !== "1")
      throw new Error(`${path} cannot be used with direct I/O, for example because its disk has 4 KB sectors`)
    // A discard, as from fstrim, would punch a hole into the file.
    writeFileSync(`${device}/queue/discard_max_bytes`, "0")
    return loop
  }
}

/** In MB. `name` is the kernel's, such as `loop0`. */
export function sizeOfDevice(name: string): number {
  return (Number(readOptional(`/sys/block/${name}/size`) ?? 0) * 512) / megabyte
}

/**
 * Without a limit, the dirty pages of a suspended mirror stall the writes to every other disk. Linux 6.1
 * lacks `strict_limit`.
 */
export function limitDirtyPages(device: string): void {
  attempt(() => writeFileSync(`/sys/class/bdi/${device}/strict_limit`, "1"))
  attempt(() => writeFileSync(`/sys/class/bdi/${device}/max_ratio`, "20"))
}

function loopsOf(path: string): readonly string[] {
  if (!existsSync(path)) return []
  const real = realpathSync(path)
  return listOptional("/sys/block")
    .filter((name) => readOptional(`/sys/block/${name}/loop/backing_file`) === `${real}\n`)
    .map((name) => `/dev/${name}`)
}
