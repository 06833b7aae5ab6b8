/**
 * Renews a lease file in memory without creating a file, which costs several times as much (SPEC H5).
 *
 * Two files take turns. The new deadline is written to the hidden one, and one rename exchanges their names.
 * So the file that a reader opens is complete, and does not change before the renewal after the next.
 *
 * A reader that pauses for that long between opening and reading may meet a write. It must not combine the
 * high digits of the new deadline with the low digits of the old one, because that time may be later than
 * both. So the low digits are set to zero first, and a file is only reused for a later deadline of the same
 * length and epoch. Whatever is then read from left to right is no later than the newest deadline.
 */
import { closeSync, openSync, rmSync, writeSync } from "node:fs"
import { basename, dirname, join } from "node:path"
import { attempt } from "../../../protocol/result.ts"
import type { Native, NativeFunction } from "../kernel/native.ts"
import { removeQuietly } from "./replace.ts"

/** The two lines of a lease file. */
export interface LeaseLines {
  readonly deadline: string
  readonly epoch: string
}

interface OpenFile {
  readonly descriptor: number
  lines: LeaseLines
}

/** linux/fcntl.h, linux/fs.h */
const workingDirectory = -100
const renameExchange = 2

/** Both files are created again after this many renewals, in case another program has replaced one. */
const renewalsMax = 100

const zeros = Buffer.alloc(32, "0")

export class RecycledFile {
  readonly #native: Native
  readonly #mode: number
  readonly #hiddenPath: string
  readonly #names: readonly [hidden: Uint8Array, visible: Uint8Array]
  #rename: NativeFunction | undefined
  #visible: OpenFile | undefined
  #hidden: OpenFile | undefined
  #renewals = 0

  constructor(native: Native, path: string, mode: number) {
    this.#native = native
    this.#mode = mode
    // With the same suffix, an agent of any release removes it at its start.
    this.#hiddenPath = join(dirname(path), `.${basename(path)}`)
    this.#names = [Buffer.from(`${this.#hiddenPath}\0`), Buffer.from(`${path}\0`)]
  }

  /** Returns false if the file is unchanged, for example because it is missing or the kernel refuses. */
  renew(lines: LeaseLines): boolean {
    try {
      this.#rename ??= this.#native.declare("renameat2", "int", ["int", "bytes", "int", "bytes", "unsigned"])
      this.#renewals += 1
      if (this.#renewals % renewalsMax === 0) this.release()
      const written = this.#writeHidden(lines)
      this.#rename(workingDirectory, this.#names[0], workingDirectory, this.#names[1], renameExchange)
      this.#hidden = this.#visible
      this.#visible = written
      return true
    } catch {
      // The caller replaces the file instead, and reports if that fails too.
      return false
    }
  }

  #writeHidden(lines: LeaseLines): OpenFile {
    const file = this.#hidden !== undefined && mayFollow(this.#hidden.lines, lines) ? this.#hidden : undefined
    if (file !== undefined) clearLowDigits(file, lines.deadline)
    const written = file ?? this.#createHidden(lines)
    const text = `${lines.deadline}\n${lines.epoch}\n`
    if (writeSync(written.descriptor, text, 0) !== text.length) throw new Error("incomplete write")
    written.lines = lines
    return written
  }

  #createHidden(lines: LeaseLines): OpenFile {
    close(this.#hidden)
    this.#hidden = undefined
    rmSync(this.#hiddenPath, { force: true })
    this.#hidden = { descriptor: openSync(this.#hiddenPath, "wx", this.#mode), lines }
    return this.#hidden
  }

  /** Call before the file is replaced or removed in another way. Leaves the visible file as it is. */
  release(): void {
    if (this.#visible === undefined && this.#hidden === undefined) return
    close(this.#visible)
    close(this.#hidden)
    this.#visible = undefined
    this.#hidden = undefined
    removeQuietly(this.#hiddenPath)
  }
}

function mayFollow(before: LeaseLines, { deadline, epoch }: LeaseLines): boolean {
  return before.epoch === epoch && before.deadline.length === deadline.length && before.deadline < deadline
}

/** Clears the digits after the first one that changes. */
function clearLowDigits({ descriptor, lines }: OpenFile, deadline: string): void {
  let same = 0
  while (lines.deadline[same] === deadline[same]) same += 1
  writeSync(descriptor, zeros, 0, deadline.length - same - 1, same + 1)
}

/** Linux frees the descriptor even if `close` fails. */
function close(file: OpenFile | undefined): void {
  if (file !== undefined) attempt(() => closeSync(file.descriptor))
}
