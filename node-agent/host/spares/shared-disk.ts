/**
 * A disk shared by several nodes. Each node writes to its own place and polls the places of the others.
 *
 * All reads and writes bypass the cache and block, because this process does nothing else. If the disk hangs,
 * only this process hangs with it.
 */

import { randomBytes } from "node:crypto"
import { closeSync, constants, openSync, readSync, statSync, writeSync } from "node:fs"
import { attempt, codeOf } from "../../../protocol/result.ts"
import { adjustedInstant, elapsed } from "../../../protocol/units.ts"
import { monotonicNow } from "../kernel/clock.ts"
import type { Native } from "../kernel/native.ts"
import { chunkBytes, type DiskGuard, type Medium } from "./disk-guard.ts"
import { blockBytes, lengthOf, PlaceReader, PlaceWriter, placeBytes, placeOf } from "./disk-place.ts"
import type { SpareSetup } from "./messages.ts"
import type { SpareDevice, SpareDeviceOptions } from "./process.ts"

/** Poll intervals in ms: while the ring needs the disk, and otherwise. */
const pollBusy = 10
const pollIdle = 50
/** The ring needs the disk for this many ms after a frame that cannot wait. */
const busyFor = 1_000
/** Interval in ms for looking for another program's data outside this node's place. */
const patrolEvery = 1_000
const seekEnd = 2
/** The access time is the median of this many, so that a few slow ones do not count. */
const accessesKept = 15

export class SharedDisk implements SpareDevice {
  readonly #options: SpareDeviceOptions
  readonly #setup: SpareSetup
  readonly #descriptor: number
  readonly #block: Buffer
  readonly #guard: DiskGuard
  readonly #medium: Medium
  readonly #own: PlaceWriter
  readonly #encoded = Buffer.alloc(placeBytes)
  readonly #peers: ReadonlyMap<number, PlaceReader>
  readonly #opened = monotonicNow()
  #busyUntil = 0
  #patrolledAt = 0
  #lastRead = 0
  #accesses: readonly number[] = []
  #pollTimer: NodeJS.Timeout | undefined
  #write: NodeJS.Immediate | undefined

  /** Throws if the disk is unusable or contains another program's data. */
  constructor(setup: SpareSetup, options: SpareDeviceOptions, native: Native, guard: DiskGuard) {
    this.#setup = setup
    this.#options = options
    this.#peers = new Map(setup.peers.map((peer) => [peer, new PlaceReader()]))
    this.#block = alignedBuffer(native, chunkBytes)
    this.#guard = guard
    this.#own = new PlaceWriter(randomBytes(4).readUInt32BE(), guard.room)
    this.#descriptor = openExclusively(setup.device)
    try {
      this.#medium = {
        size: sizeOf(native, this.#descriptor),
        read: (from, length) =>
          this.#block.subarray(0, readSync(this.#descriptor, this.#block, 0, length, from)),
        write: (at, bytes) => writeSync(this.#descriptor, this.#block, 0, bytes.copy(this.#block), at),
      }
      guard.accept(this.#medium, guardTime())
    } catch (cause) {
      closeSync(this.#descriptor)
      throw cause
    }
    this.#schedule()
  }

  get #now(): number {
    return elapsed(this.#opened, monotonicNow())
  }

  get accessTime(): number | undefined {
    if (this.#accesses.length < accessesKept) return undefined
    return Math.round(this.#accesses.toSorted((a, b) => a - b)[Math.floor(accessesKept / 2)] ?? 0)
  }

  send(frame: Uint8Array, slot: number | undefined): void {
    const waits = slot === undefined
    this.#own.add({ bytes: frame, waits }, this.#now)
    if (!waits) this.#markBusy()
    // Frames that arrive together are written together.
    this.#write ??= setImmediate(() => this.#guarded(() => this.#writePlace()))
  }

  close(): void {
    clearTimeout(this.#pollTimer)
    clearImmediate(this.#write)
    closeSync(this.#descriptor)
  }

  #writePlace(): void {
    this.#write = undefined
    if (this.#now >= this.#patrolledAt + patrolEvery) {
      this.#patrolledAt = this.#now
      this.#guard.patrol(this.#medium)
    }
    const place = this.#encoded.subarray(0, this.#own.encode(this.#encoded))
    const from = this.#now
    this.#guard.write(this.#medium, place, guardTime())
    this.#accesses = [...this.#accesses, this.#now - from + this.#lastRead].slice(-accessesKept)
  }

  #poll(): void {
    for (const [peer, reader] of this.#peers) {
      const length = lengthOf(this.#read(placeOf(peer), blockBytes))
      if (length === 0) {
        reader.seeNothing()
        continue
      }
      const place = length > blockBytes ? this.#read(placeOf(peer), length) : this.#block.subarray(0, length)
      for (const { bytes, waits } of reader.take(place)) {
        if (receiverOf(bytes) !== this.#setup.self) continue
        if (!waits) this.#markBusy()
        this.#options.received(bytes)
      }
    }
    this.#schedule()
  }

  #markBusy(): void {
    const wasIdle = this.#busyUntil <= this.#now
    this.#busyUntil = this.#now + busyFor
    if (wasIdle) this.#schedule()
  }

  #schedule(): void {
    clearTimeout(this.#pollTimer)
    const wait = this.#busyUntil > this.#now ? pollBusy : pollIdle
    this.#pollTimer = setTimeout(() => this.#guarded(() => this.#poll()), wait)
  }

  #read(from: number, length: number): Buffer {
    const began = this.#now
    readSync(this.#descriptor, this.#block, 0, length, from)
    this.#lastRead = this.#now - began
    return this.#block.subarray(0, length)
  }

  #guarded(work: () => void): void {
    const reason = attempt(work)
    if (reason !== undefined) this.#options.failed(reason)
  }
}

/** In ms. Unlike the time of a `SharedDisk`, it continues when the disk is reopened. */
const guardTime = (): number => elapsed(adjustedInstant(0), monotonicNow())

const directFlags = constants.O_RDWR | constants.O_DIRECT | constants.O_SYNC

/** Reads the receiver from a datagram's cleartext header. */
function receiverOf(datagram: Uint8Array): number {
  return Buffer.from(datagram.buffer, datagram.byteOffset, datagram.length).readUInt16BE(14)
}

/** Direct I/O needs block-aligned memory. */
function alignedBuffer(native: Native, length: number): Buffer {
  const memory = Buffer.allocUnsafeSlow(length + blockBytes)
  const from = blockBytes - Number(native.addressOf(memory) % BigInt(blockBytes))
  return memory.subarray(from, from + length).fill(0)
}

/** While a block device is open like this, `mkfs`, `mount` and LVM on this machine refuse it. */
function openExclusively(device: string): number {
  try {
    return openSync(device, directFlags | (statSync(device).isBlockDevice() ? constants.O_EXCL : 0))
  } catch (cause) {
    throw codeOf(cause) === "EBUSY"
      ? new Error("it is already in use on this machine, for example as a file system")
      : cause
  }
}

function sizeOf(native: Native, descriptor: number): number {
  return native.declare("lseek", "long", ["int", "long", "int"])(descriptor, 0, seekEnd)
}
