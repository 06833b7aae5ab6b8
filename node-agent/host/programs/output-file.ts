/**
 * Output of a resource's programs. It is collected in a file, because a service may outlive this process.
 *
 * The file is read and truncated when a program exits, and every second.
 *
 * A program may fail because it cannot print, for example a script with `set -e`. A full disk must not keep a
 * service running, so programs write to /dev/null while the file cannot take their output. If the disk fills
 * up while a program runs, the next attempt finds it full.
 */
import { closeSync, fstatSync, ftruncateSync, openSync, readSync, statfsSync, writeSync } from "node:fs"
import { join } from "node:path"
import { reasonOf } from "../../../protocol/result.ts"
import { createPrivateDirectory } from "../files/lease.ts"
import { loadNative } from "../kernel/native.ts"
import { OutputPipe } from "./output-pipe.ts"

/** Maximum bytes logged per read. The rest is dropped, and its size is logged. */
const bytesPerDrainMax = 16 * 1024
const drainInterval = 1_000

/** Free disk space in bytes that programs need: more than they print between two reads. */
const freeMin = 1024 * 1024

/** Standard output and error of a program: a file descriptor, or `ignore` for /dev/null. */
export type ProgramOutput = number | "ignore"

export class OutputFile {
  readonly #directory: string
  /** Opened for appending. `undefined` if the file cannot be opened, or is closed. */
  #descriptor: number | undefined
  readonly #line: (text: string) => void
  readonly #timer: NodeJS.Timeout
  /** Why the last program's output was discarded. */
  #problem: string | undefined

  constructor(directory: string, name: string, line: (text: string) => void) {
    this.#directory = directory
    this.#line = line
    this.#descriptor = this.#open(name)
    this.#timer = setInterval(() => this.drain(), drainInterval)
    this.#timer.unref()
  }

  /**
   * Calls `run`, which spawns a program at once, with a destination that cannot fill the disk. The program of
   * a `change` continues if this process is killed. Without the C library, programs get the file itself.
   */
  async capture<T>(kind: "change" | "check", run: (output: ProgramOutput) => Promise<T>): Promise<T> {
    const native = await loadNative()
    const file = this.forProgram()
    if (file === "ignore" || native.kind === "error") return await run(file)
    const pipe = new OutputPipe(native.value, () => this.#descriptor)
    try {
      const ended = run(pipe.writeEnd)
      if (kind === "change") pipe.prepareRelay()
      return await ended
    } finally {
      pipe.close()
    }
  }

  /** The file, if it can take the output of the next program. */
  forProgram(): ProgramOutput {
    if (this.#descriptor === undefined) return "ignore"
    const problem = this.#problemOf(this.#descriptor)
    if (problem !== undefined && problem !== this.#problem) this.#logDiscarded(problem)
    this.#problem = problem
    return problem === undefined ? this.#descriptor : "ignore"
  }

  /** Output that arrives between reading and truncating is lost. Nothing depends on it. */
  drain(): void {
    if (this.#descriptor === undefined) return
    const size = fstatSync(this.#descriptor).size
    if (size === 0) return
    const bytes = Buffer.alloc(Math.min(size, bytesPerDrainMax))
    const length = readSync(this.#descriptor, bytes, 0, bytes.length, 0)
    try {
      ftruncateSync(this.#descriptor)
    } catch {
      // The file system has become read-only, so the programs write nothing new.
      return
    }
    for (const text of bytes.toString("utf8", 0, length).split("\n")) if (text !== "") this.#line(text)
    if (size > length) this.#line(`(${size - length} more bytes not logged)`)
  }

  close(): void {
    clearInterval(this.#timer)
    if (this.#descriptor === undefined) return
    this.drain()
    closeSync(this.#descriptor)
    // A program may exit later, when the descriptor has been reused for another file.
    this.#descriptor = undefined
  }

  /** A service must be able to stop and start even if its output cannot be stored. */
  #open(name: string): number | undefined {
    try {
      createPrivateDirectory(this.#directory)
      return openSync(outputPath(this.#directory, name), "a+", 0o600)
    } catch (cause) {
      this.#logDiscarded(reasonOf(cause))
      return undefined
    }
  }

  #problemOf(descriptor: number): string | undefined {
    try {
      const { blocks, bavail, bsize } = statfsSync(this.#directory)
      // A file system without a limit has no blocks.
      if (blocks > 0 && bavail * bsize < freeMin) return `${this.#directory} is full`
      // Fails if the file system is read-only or broken. Empty lines are not logged.
      writeSync(descriptor, "\n")
      return undefined
    } catch (cause) {
      return reasonOf(cause)
    }
  }

  #logDiscarded(reason: string): void {
    this.#line(`(output will not be logged: ${reason})`)
  }
}

export function outputPath(directory: string, name: string): string {
  return join(directory, `${name}.out`)
}
