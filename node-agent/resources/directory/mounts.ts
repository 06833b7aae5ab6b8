/** The file system in the image, and the bind mounts through which programs see it. */

import { realpathSync, writeFileSync } from "node:fs"
import { mkdir } from "node:fs/promises"
import { basename, dirname, join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { endings } from "../../../protocol/public-phrases.ts"
import { tryOr } from "../../../protocol/result.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { noTimeLimit } from "../../host/programs/outcome.ts"
import type { Tools } from "../drbd/tools.ts"
import { deviceNumber, killUsers, type Mount, mountsEverywhere, mountsOf } from "../drbd/users.ts"
import type { Note } from "../notes.ts"
import { failureOf } from "../resource.ts"
import type { DirectoryResource } from "./description.ts"
import { megabyte, mountPoint } from "./image.ts"
import { copyOf } from "./paths.ts"

/**
 * `lazytime`: a stamp must not cause further writes, which would call for the next stamp. `noinit_itable`:
 * the image began as zeros. `nosuid`, `nodev`: its blocks come over a connection that is not encrypted.
 * `nobarrier`: each write to the image is durable already, and DRBD can lose track of a flush (SPEC MD10).
 */
const options = "lazytime,noinit_itable,errors=remount-ro,nosuid,nodev,nobarrier"

/** The share of the blocks or inodes from which the status calls for a larger image. */
const fullShare = 0.8

/** Time in ms before a busy file system is tried again. */
const retryAfter = 200

export class Mounts {
  readonly root: string
  readonly device: string
  readonly #config: DirectoryResource
  readonly #tools: Tools

  constructor(config: DirectoryResource, tools: Tools) {
    this.root = mountPoint(config.images)
    this.device = `/dev/drbd${config.minor}`
    this.#config = config
    this.#tools = tools
  }

  /** Like a boot, repairs what is safe to repair if ext4 has recorded an error. */
  async mount(signal: AbortSignal): Promise<void> {
    const mount = ["mount", "-t", "ext4", "-o", options, this.device, this.root]
    await mkdir(this.root, { recursive: true })
    await this.#tools.change(mount, signal)
    if (this.errors() !== undefined) {
      await this.#tools.change(["umount", this.root], signal)
      // Its exit status is 1 after a repair. If errors remain, the status shows them.
      await failureOf(this.#tools.change(["e2fsck", "-p", this.device], signal, noTimeLimit))
      await this.#tools.change(mount, signal)
    }
    // ext4 would ask the device to zero small extents, which a loop device does by punching a hole.
    writeFileSync(`/sys/fs/ext4/${basename(this.device)}/extent_max_zeroout_kb`, "0")
  }

  errors(): Note | undefined {
    const count = Number(readOptional(`/sys/fs/ext4/${basename(this.device)}/errors_count`) ?? 0)
    const fix = "Make a backup, and move the service. Its next start runs e2fsck."
    return count > 0 ? { effect: "fault", text: endings.mirrorErrors, fix } : undefined
  }

  async bind(signal: AbortSignal): Promise<void> {
    for (const path of this.#config.paths)
      await this.#tools.change(["mount", "--bind", copyOf(this.root, path), path], signal)
  }

  /** What is wrong with the mounts of a primary. */
  problem(): string | undefined {
    const own = mountsOf("self").filter((mount) => this.#isOwn(mount))
    // The kernel shows a path without the links in it. The mount itself must not be touched.
    const real = (path: string): string =>
      join(
        tryOr(() => realpathSync(dirname(path)), "/"),
        basename(path),
      )
    const isMounted = (path: string): boolean => own.some(({ target }) => target === path)
    const missing = [this.root, ...this.#config.paths].find(
      (path) => !isMounted(path) && !isMounted(real(path)),
    )
    if (missing !== undefined) return `${missing} is not mounted`
    const isBroken = own.some(({ options }) =>
      options.some((each) => /^(ro|emergency_ro|shutdown)$/.test(each)),
    )
    return isBroken ? "the file system in the image is read-only after an error" : undefined
  }

  /**
   * Unmounts everything, and then calls `release`, which fails while the device is still open. Whatever is in
   * the way is killed or unmounted, also in other mount namespaces, until the stop timeout has passed.
   */
  async unmount(release: () => Promise<void>, log: (text: string) => void): Promise<void> {
    const deadline = performance.now() + this.#config.stopTimeout
    for (let attempt = 0; ; attempt += 1) {
      try {
        if (mountsOf("self").some((mount) => this.#isOwn(mount)))
          await this.#tools.end(["umount", "--all-targets", "--recursive", this.device])
        if (attempt > 0) await this.#unmountElsewhere()
        return await release()
      } catch (cause) {
        if (performance.now() > deadline) throw cause
        const killed = await killUsers([this.#config.minor])
        if (killed.length > 0) log(`killed processes that still used the mirror: ${killed.join(", ")}`)
        await sleep(retryAfter)
      }
    }
  }

  /** A child asks, so that the agent never waits for the mirror. `size` is that of the device, in MB. */
  async room(size: number): Promise<Note & { readonly isFull?: boolean }> {
    const printed = await this.#tools.read(["stat", "--file-system", "--format=%S %b %a %c %d", this.root])
    const [blockSize = 0, blocks = 0, freeBlocks = 0, files = 0, freeFiles = 0] = printed
      .split(" ")
      .map(Number)
    const [used, usedFiles] = [1 - freeBlocks / blocks, 1 - freeFiles / files]
    // Each change of a note goes to all members.
    const free = Number(((freeBlocks * blockSize) / megabyte).toPrecision(2))
    const room = `about ${Math.round(free)} MB are free in its mirror of ${size} MB`
    if (Math.max(used, usedFiles) < fullShare) return { effect: "info", text: room }
    return {
      effect: "fault",
      isFull: free < 1 || freeFiles === 0,
      text:
        freeFiles === 0
          ? endings.noInodes
          : used >= fullShare
            ? `${free < 1 ? endings.mirrorFull : endings.mirrorNearlyFull}: ${room}`
            : endings.fewInodes,
      fix: "Raise size_mb in a copy of cluster.toml, and run quorumbeat config apply FILE",
    }
  }

  /** A private mount namespace keeps the copies of the mounts that it was made with. */
  async #unmountElsewhere(): Promise<void> {
    for (const { pid, mounts } of mountsEverywhere((mount) => this.#isOwn(mount)))
      for (const { target } of mounts.toReversed())
        await this.#tools.end(["umount", "--lazy", "--no-canonicalize", "--namespace", String(pid), target])
  }

  #isOwn({ device }: Mount): boolean {
    return device === deviceNumber(this.#config.minor)
  }
}
