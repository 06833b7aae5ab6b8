/**
 * The position of a mirrored directory, which the primary keeps in one block of the image (SPEC MD5).
 *
 * DRBD has no offsets, and cannot tell a disk from an older snapshot of it. So the primary counts up in this
 * block while programs write. A copy with a low count is old, whatever the rest of its machine remembers.
 */
import { join } from "node:path"
import { noTimeLimit } from "../../host/programs/outcome.ts"
import type { DiskState } from "../drbd/state.ts"
import type { Tools } from "../drbd/tools.ts"

export interface Stamp {
  /** The activation that wrote it. `"0"` in a new image. */
  readonly epoch: string
  readonly count: number
  /** The count when the two copies last parted. DRBD has tracked the changes since then. */
  readonly parted: number
  /** The peer was not in sync when this was written. */
  readonly isAlone: boolean
}

/** The file is made with the file system and only ever overwritten, so it can be read without a mount. */
export const stampFile = "stamp"
export const firstStamp: Stamp = { epoch: "0", count: 0, parted: 0, isAlone: false }

const blockSize = 4096

export function stampLine({ epoch, count, parted, isAlone }: Stamp): string {
  return `stamp 1 ${epoch} ${count} ${parted} ${isAlone ? "alone" : "mirrored"}`
}

export function stampBlock(stamp: Stamp): string {
  return `${stampLine(stamp)}\n`.padEnd(blockSize, "\n")
}

export function parseStamp(text: string): Stamp | undefined {
  const [, epoch, count, parted, how] = /^stamp 1 ([\d.]+) (\d+) (\d+) (alone|mirrored)$/m.exec(text) ?? []
  if (epoch === undefined) return undefined
  return { epoch, count: Number(count), parted: Number(parted), isAlone: how === "alone" }
}

/** Prints the stamp of an image, past the page cache. */
export const stampReader = ["debugfs", "-D", "-c", "-R", `cat /${stampFile}`]

export async function readStamp(tools: Tools, image: string): Promise<Stamp> {
  const stamp = parseStamp(await tools.read([...stampReader, image]))
  if (stamp === undefined) throw new Error(`the file system in ${image} cannot be read`)
  return stamp
}

/** Odd offsets are for a disk that has gone on without its peer (SPEC DR7). */
export const offsetOf = ({ count }: Stamp): number => 2 * count

/** Time in ms between two stamps while programs write. */
const stampInterval = 2_000

/** Stamps that follow the last write of a program. One more than a stamp in flight can explain is enough. */
const trailingStamps = 3

/** The primary's side. */
export class Stamper {
  /** The last stamp whose write has completed. */
  written: Stamp
  readonly #tools: Tools
  readonly #file: string
  #hasParted = false
  #due = trailingStamps
  #writtenAt = 0
  /** What DRBD's count of written KiB is if nothing but the last stamp was written. */
  #idleTotal = 0

  constructor(tools: Tools, mountPoint: string, last: Stamp) {
    this.#tools = tools
    this.#file = join(mountPoint, stampFile)
    this.written = last
  }

  /** Takes each state of DRBD, because the peer may leave and return between two stamps. */
  see({ isMirrored }: DiskState): void {
    if (!isMirrored && !this.written.isAlone) this.#hasParted = true
  }

  /** Writes a stamp if one is due. Returns whether it did. `now` is in ms. */
  async tend(state: DiskState, now: number): Promise<boolean> {
    const total = state.volumes[0]?.written ?? 0
    if (total !== this.#idleTotal) this.#due = trailingStamps
    const hasNews = this.#hasParted || state.isMirrored === this.written.isAlone
    if (!hasNews && (this.#due === 0 || now - this.#writtenAt < stampInterval)) return false
    this.#due = Math.max(this.#due - 1, 0)
    this.#writtenAt = now
    this.#idleTotal = total + blockSize / 1024
    await this.write(this.written.epoch, state)
    return true
  }

  /** A child does the write, because it hangs while the mirror is suspended. */
  async write(epoch: string, state: DiskState): Promise<void> {
    this.see(state)
    const { count, parted } = this.written
    const hasParted = this.#hasParted
    const next = { epoch, count: count + 1, parted: hasParted ? count : parted, isAlone: !state.isMirrored }
    const flags = [`bs=${blockSize}`, "count=1", "iflag=fullblock", "oflag=direct", "conv=notrunc,nocreat"]
    await this.#tools.read(["dd", `of=${this.#file}`, ...flags], stampBlock(next), noTimeLimit)
    this.written = next
    if (hasParted || next.isAlone) this.#hasParted = false
  }
}
