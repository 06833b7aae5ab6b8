/**
 * A serial line to one other node. Writes are paced to the line's speed, so that an urgent frame does not
 * wait behind data in the kernel's buffer.
 */
import { execFileSync } from "node:child_process"
import { closeSync, constants, openSync } from "node:fs"
import { ReadStream, WriteStream } from "node:tty"
import { attempt, reasonOf } from "../../../protocol/result.ts"
import { elapsed } from "../../../protocol/units.ts"
import { monotonicNow } from "../kernel/clock.ts"
import type { SpareSetup } from "./messages.ts"
import type { SpareDevice, SpareDeviceOptions } from "./process.ts"
import { SerialQueue, SerialReader } from "./serial-frames.ts"

/** Eight bits, no parity, one stop bit, and no flow control, because a dead peer must not stop this side. */
const settings = ["raw", "-echo", "-ixon", "-ixoff", "-crtscts", "clocal", "cs8", "-parenb", "-cstopb"]

const bitsPerByte = 10
/** How far ahead of the line to write, in ms, because timers have millisecond resolution. */
const ahead = 2
/** With this many bytes not accepted by the kernel, the line is stuck and the queued data is outdated. */
const stuckBytes = 4_096

export class SerialPort implements SpareDevice {
  readonly #setup: SpareSetup
  readonly #options: SpareDeviceOptions
  readonly #queue = new SerialQueue()
  readonly #descriptor: number
  readonly #input: ReadStream
  readonly #output: WriteStream
  /** When the line will have sent everything written so far, in ms since the port was opened. */
  #busyUntil = 0
  readonly #opened = monotonicNow()
  #timer: NodeJS.Timeout | undefined

  /** Throws if the device is not a usable serial line. */
  constructor(setup: SpareSetup, options: SpareDeviceOptions) {
    this.#setup = setup
    this.#options = options
    const flags = constants.O_RDWR | constants.O_NOCTTY | constants.O_NONBLOCK
    const descriptor = openSync(setup.device, flags)
    try {
      configure(descriptor, setup.baud)
      this.#input = new ReadStream(descriptor)
      this.#output = new WriteStream(descriptor)
    } catch (cause) {
      closeSync(descriptor)
      throw cause
    }
    this.#descriptor = descriptor
    const reader = new SerialReader(options.received)
    this.#input.on("data", (chunk: Buffer) => reader.push(chunk))
    const failed = (cause?: Error) => options.failed(cause?.message ?? "the line was closed")
    for (const stream of [this.#input, this.#output]) stream.on("error", failed)
    this.#input.on("end", () => failed())
  }

  send(frame: Uint8Array, slot: number | undefined): void {
    const replaced = this.#queue.add(frame, slot)
    if (replaced > 0 && slot !== undefined) this.#options.replaced?.(slot)
    if (this.#timer === undefined) this.#write()
  }

  close(): void {
    clearTimeout(this.#timer)
    this.#input.destroy()
    this.#output.destroy()
    // The streams reopen the device and close only their own descriptors, unless reopening failed. While one
    // is open, Linux gives a replugged USB adapter another name.
    attempt(() => closeSync(this.#descriptor))
  }

  #write(): void {
    this.#timer = undefined
    const now = elapsed(this.#opened, monotonicNow())
    while (this.#busyUntil <= now + ahead) {
      const piece = this.#output.writableLength > stuckBytes ? undefined : this.#queue.take()
      if (piece === undefined) return
      this.#output.write(piece)
      const time = (piece.length * bitsPerByte * 1_000) / this.#setup.baud
      this.#busyUntil = Math.max(this.#busyUntil, now) + time
    }
    this.#timer = setTimeout(() => this.#write(), this.#busyUntil - now - ahead)
  }
}

function configure(descriptor: number, baud: number): void {
  try {
    const environment = { PATH: "/usr/bin:/bin", LC_ALL: "C" }
    execFileSync("stty", [...settings, String(baud)], {
      stdio: [descriptor, "ignore", "pipe"],
      env: environment,
    })
  } catch (cause) {
    throw new Error(`stty: ${reasonOf(cause).trim().split("\n").at(-1)}`)
  }
}
