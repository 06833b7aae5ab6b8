/**
 * Carries the output of one program to its output file, and bounds that file (SPEC S37.1).
 *
 * This process reads the pipe while the program runs. A *relay* takes over if the program leaves a daemon,
 * floods the pipe or outlives this process. The relay needs no agent, and ends with the last writer.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { closeSync, constants, fstatSync, openSync, readSync, writeSync } from "node:fs"
import { Socket } from "node:net"
import { attempt } from "../../../protocol/result.ts"
import type { Native } from "../kernel/native.ts"

/** Maximum size of an output file in bytes. */
const fileMax = 256 * 1024

/** Waits until descriptor 3 is closed. While the file is full, it discards output for a second at a time. */
const relayScript = `
read -r nothing <&3
trap '' XFSZ
ulimit -f ${fileMax / 512}
until cat; do timeout 1 cat > /dev/null; [ $? -ne 127 ] || exec cat > /dev/null; done`

const closeOnExec = 0o2000000
/** As large as a pipe, so one read empties it. */
const chunk = Buffer.alloc(64 * 1024)

export class OutputPipe {
  /** For the program. Unlike the socket that Node would create, a pipe can be opened as /dev/stdout. */
  readonly writeEnd: number
  readonly #readEnd: number
  readonly #reader: Socket
  readonly #file: () => number | undefined
  #relay: ChildProcess | undefined
  #bytes = 0

  /** `file` returns the descriptor of the output file while that is open. */
  constructor(native: Native, file: () => number | undefined) {
    const ends = Buffer.alloc(8)
    native.declare("pipe2", "int", ["bytes", "int"])(ends, closeOnExec)
    this.#readEnd = ends.readInt32LE(0)
    this.writeEnd = ends.readInt32LE(4)
    this.#file = file
    this.#reader = new Socket({ fd: this.#readEnd, writable: false })
    this.#reader.on("data", (bytes: Buffer) => {
      this.#append(bytes)
      if (this.#bytes > fileMax) this.#handOver()
    })
  }

  /** Starts the relay in advance, so that the program gets no SIGPIPE if this process is killed. */
  prepareRelay(): void {
    if (this.#relay?.pid !== undefined) return
    attempt(() => {
      // The relay's input becomes blocking, so it must not share its flags with the reader.
      const input = openSync(`/proc/self/fd/${this.#readEnd}`, constants.O_RDONLY | constants.O_NONBLOCK)
      try {
        this.#relay = spawn("/bin/sh", ["-c", relayScript, "quorumbeat-output"], {
          detached: true,
          stdio: [input, this.#file() ?? "ignore", "ignore", "pipe"],
          env: { PATH: `/usr/bin:/bin:${process.env.PATH ?? "/sbin"}` },
          cwd: "/",
        })
        // `handOver` recognizes a failure by the missing PID.
        this.#relay.on("error", () => undefined).unref()
      } finally {
        closeSync(input)
      }
    })
  }

  /** The program has ended. */
  close(): void {
    closeSync(this.writeEnd)
    if (this.#reader.destroyed) return
    if (!this.#readsToEnd()) return this.#handOver()
    this.#relay?.kill("SIGKILL")
    this.#reader.destroy()
  }

  #readsToEnd(): boolean {
    try {
      while (this.#bytes <= fileMax) {
        const length = readSync(this.#readEnd, chunk)
        if (length === 0) return true
        this.#append(chunk.subarray(0, length))
      }
    } catch {
      // EAGAIN: another process still has the pipe.
    }
    return false
  }

  /** If no process can be spawned, this one keeps reading. */
  #handOver(): void {
    if (this.#reader.destroyed) return
    this.prepareRelay()
    if (this.#relay?.pid === undefined) return
    this.#relay.stdio[3]?.destroy()
    this.#reader.destroy()
  }

  #append(bytes: Buffer): void {
    this.#bytes += bytes.length
    const file = this.#file()
    if (file === undefined) return
    attempt(() => writeSync(file, bytes.subarray(0, Math.max(fileMax - fstatSync(file).size, 0))))
  }
}
