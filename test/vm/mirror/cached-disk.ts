/**
 * A guest's disk, served to QEMU with the NBD protocol (github.com/NetworkBlockDevice/nbd, doc/proto.md).
 * It has a volatile cache: a write is durable only after the next flush, and a power cut drops the rest.
 * The blocks that differ from the base file stay in memory, so a snapshot costs nothing.
 */
import { openSync, readSync } from "node:fs"
import { createServer, type Server, type Socket } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"
import { now } from "../../support/cluster/waiting.ts"
import { ByteReader } from "./byte-reader.ts"

export type DiskMode = "works" | "fails" | "hangs"
export type Blocks = ReadonlyMap<number, Buffer>

const blockBytes = 4096
const zeros = Buffer.alloc(blockBytes)
const commands = { read: 0, write: 1, disconnect: 2, flush: 3, trim: 4 }
const exportNameOption = 1
const ioError = 5

export class CachedDisk {
  mode: DiskMode = "works"
  /** Requests that touch these bytes fail. */
  badRanges: readonly { readonly first: number; readonly last: number }[] = []
  writesPerSecond = Infinity
  /** Time in ms that a flush takes. */
  flushTime = 0
  readonly counts = { writes: 0, flushes: 0 }
  readonly path: string
  readonly #bytes: number
  readonly #base: number | undefined
  readonly #server: Server
  #socket: Socket | undefined
  #durable = new Map<number, Buffer>()
  readonly #volatile = new Map<number, Buffer>()
  #busyUntil = 0

  /** Listens on the socket `path`. Without a base file, the disk holds zeros at first. */
  constructor(path: string, bytes: number, baseFile?: string) {
    this.path = path
    this.#bytes = bytes
    this.#base = baseFile === undefined ? undefined : openSync(baseFile, "r")
    this.#server = createServer((socket) => void this.#serve(socket)).listen(path)
    this.#server.unref()
  }

  /** Afterwards the disk works again, at full speed. */
  cutPower(): void {
    this.#socket?.destroy()
    this.#volatile.clear()
    this.repair()
  }

  repair(): void {
    this.mode = "works"
    this.badRanges = []
    this.writesPerSecond = Infinity
    this.flushTime = 0
    this.#busyUntil = 0
  }

  /** What a power cut would leave now. */
  snapshot(): Blocks {
    return new Map(this.#durable)
  }

  revert(blocks: Blocks = new Map()): void {
    this.#durable = new Map(blocks)
  }

  async #serve(socket: Socket): Promise<void> {
    this.#socket = socket
    const reader = new ByteReader(socket)
    await this.#greet(socket, reader)
    for (;;) {
      const head = await reader.bytes(28)
      const data = head.readUInt16BE(6) === commands.write ? await reader.bytes(head.readUInt32BE(24)) : zeros
      void this.#answer(socket, head, data)
    }
  }

  /** Refuses each option but the oldest, which QEMU then falls back to. */
  async #greet(socket: Socket, reader: ByteReader): Promise<void> {
    socket.write("NBDMAGICIHAVEOPT\x00\x03")
    await reader.bytes(4)
    for (;;) {
      const option = await reader.bytes(16)
      await reader.bytes(option.readUInt32BE(12))
      if (option.readUInt32BE(8) === exportNameOption) break
      socket.write(Buffer.from(`0003e889045565a9${option.toString("hex", 8, 12)}8000000100000000`, "hex"))
    }
    const canFlushAndTrim = "0025"
    socket.write(Buffer.from(`${this.#bytes.toString(16).padStart(16, "0")}${canFlushAndTrim}`, "hex"))
  }

  async #answer(socket: Socket, head: Buffer, data: Buffer): Promise<void> {
    const command = head.readUInt16BE(6)
    const delay = this.#delayOf(command)
    if (delay > 0) await sleep(delay)
    while (this.mode === "hangs" && !socket.destroyed) await sleep(50)
    if (socket.destroyed || command === commands.disconnect) return
    const reply = Buffer.from(`6744669800000000${head.toString("hex", 8, 16)}`, "hex")
    const offset = Number(head.readBigUInt64BE(16))
    const length = head.readUInt32BE(24)
    const fails =
      this.mode === "fails" ||
      this.badRanges.some(({ first, last }) => offset <= last && first < offset + length)
    if (fails) reply.writeUInt32BE(ioError, 4)
    const result = fails ? [] : this.#execute(command, offset, length, data)
    socket.write(Buffer.concat([reply, ...result]))
  }

  #delayOf(command: number): number {
    if (command === commands.flush) return this.flushTime
    if (command !== commands.write || this.writesPerSecond === Infinity) return 0
    this.#busyUntil = Math.max(this.#busyUntil, now()) + 1000 / this.writesPerSecond
    return this.#busyUntil - now()
  }

  /** Returns what was read. */
  #execute(command: number, offset: number, length: number, data: Buffer): readonly Buffer[] {
    if (command === commands.flush) {
      this.counts.flushes += 1
      for (const [number, block] of this.#volatile) this.#durable.set(number, block)
      this.#volatile.clear()
    }
    if (command === commands.write) this.counts.writes += 1
    const parts: Buffer[] = []
    for (let done = 0; done < length;) {
      const number = Math.floor((offset + done) / blockBytes)
      const from = (offset + done) % blockBytes
      const size = Math.min(blockBytes - from, length - done)
      if (command === commands.read) parts.push(this.#block(number).subarray(from, from + size))
      else
        this.#store(
          number,
          from,
          command === commands.trim ? zeros.subarray(0, size) : data.subarray(done, done + size),
        )
      done += size
    }
    return parts
  }

  #store(number: number, from: number, part: Buffer): void {
    const block = part.equals(zeros)
      ? zeros
      : Buffer.from(part.length === blockBytes ? part : this.#block(number))
    if (part.length < blockBytes) part.copy(block, from)
    this.#volatile.set(number, block)
  }

  #block(number: number): Buffer {
    const changed = this.#volatile.get(number) ?? this.#durable.get(number)
    if (changed !== undefined || this.#base === undefined) return changed ?? zeros
    const block = Buffer.allocUnsafe(blockBytes)
    readSync(this.#base, block, 0, blockBytes, number * blockBytes)
    return block
  }
}
