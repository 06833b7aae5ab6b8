/**
 * A disk shared by several nodes. Each node writes to its own place and polls the places of the others.
 *
 * All reads and writes bypass the cache and block, because this process does nothing else. If the disk hangs,
 * only this process hangs with it.
 */

import { randomBytes } from "node:crypto"
import { closeSync, constants, fstatSync, openSync, readSync, writeSync } from "node:fs"
import { attempt, codeOf } from "../../../protocol/result.ts"
import { elapsed } from "../../../protocol/units.ts"
import { monotonicNow } from "../kernel/clock.ts"
import type { Native } from "../kernel/native.ts"
import { areaBytes, blockBytes, lengthOf, PlaceReader, PlaceWriter, placeOf } from "./disk-place.ts"
import type { SpareSetup } from "./messages.ts"
import type { SpareDevice, SpareDeviceOptions } from "./process.ts"

/** Poll intervals in ms: while the ring needs the disk, and otherwise. */
const pollBusy = 10
const pollIdle = 50
/** The ring needs the disk for this many ms after a frame that cannot wait. */
const busyFor = 1_000
/** Interval in ms for rereading the header, because another program may have taken over the disk. */
const headerEvery = 1_000
/** File systems, partitions and volumes put their signatures at the start or the end of a disk. */
const examinedBytes = 4 * 1024 * 1024
const seekEnd = 2
/** The access time is the median of this many, so that a few slow ones do not count. */
const accessesKept = 15

export class SharedDisk implements SpareDevice {
  readonly #options: SpareDeviceOptions
  readonly #setup: SpareSetup
  readonly #descriptor: number
  readonly #block: Buffer
  readonly #own = new PlaceWriter(randomBytes(4).readUInt32BE())
  readonly #peers: ReadonlyMap<number, PlaceReader>
  readonly #opened = monotonicNow()
  #busyUntil = 0
  #headerAt = 0
  #lastRead = 0
  #accesses: readonly number[] = []
  #pollTimer: NodeJS.Timeout | undefined
  #write: NodeJS.Immediate | undefined

  /** Throws if the disk is unusable or contains another program's data. */
  constructor(setup: SpareSetup, options: SpareDeviceOptions, native: Native) {
    this.#setup = setup
    this.#options = options
    this.#peers = new Map(setup.peers.map((peer) => [peer, new PlaceReader()]))
    this.#block = alignedBuffer(native, examinedBytes)
    prepareDisk(setup, native, this.#block)
    this.#descriptor = openSync(setup.device, directFlags)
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
    if (this.#now >= this.#headerAt + headerEvery) {
      this.#headerAt = this.#now
      checkHeader(this.#setup, this.#read(0, blockBytes))
    }
    const length = this.#own.encode(this.#block)
    const from = this.#now
    writeSync(this.#descriptor, this.#block, 0, length, placeOf(this.#setup.self))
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

function headerOf({ cluster }: SpareSetup): Buffer {
  const header = Buffer.alloc(blockBytes)
  header.write(`quorumbeat spare link, format 1\ncluster ${cluster}\n`)
  return header
}

function checkHeader(setup: SpareSetup, found: Buffer): void {
  if (found.equals(headerOf(setup))) return
  const [, cluster] =
    /^quorumbeat spare link, format \d+\ncluster (\S+)\n/.exec(found.toString("latin1")) ?? []
  throw new Error(
    cluster === undefined
      ? "it contains another program's data and will not be overwritten"
      : `it belongs to cluster ${cluster}: clear its first ${areaBytes} bytes, or use another disk`,
  )
}

/**
 * Writes the header to an empty disk. Never overwrites data, or a disk that this machine has mounted or uses
 * as part of another device.
 */
function prepareDisk(setup: SpareSetup, native: Native, block: Buffer): void {
  const descriptor = openSync(setup.device, directFlags)
  try {
    const size = sizeOf(native, descriptor)
    if (size < areaBytes) throw new Error(`it is too small: ${size} bytes, expected at least ${areaBytes}`)
    const read = (from: number, length: number): Buffer =>
      block.subarray(0, readSync(descriptor, block, 0, length, from))
    const isEmpty = (found: Buffer): boolean => found.equals(Buffer.alloc(found.length))
    const header = Buffer.from(read(0, blockBytes))
    if (!isEmpty(header)) return checkHeader(setup, header)
    const end = Math.max(0, Math.ceil((size - examinedBytes) / blockBytes) * blockBytes)
    if (!isEmpty(read(0, examinedBytes)) || !isEmpty(read(end, examinedBytes))) {
      // Another node may have prepared the disk in the meantime.
      if (read(0, blockBytes).equals(headerOf(setup))) return
      throw new Error("it contains data: use an empty disk, or wipe this one first")
    }
    closeSync(
      openSync(setup.device, directFlags | (fstatSync(descriptor).isBlockDevice() ? constants.O_EXCL : 0)),
    )
    headerOf(setup).copy(block)
    writeSync(descriptor, block, 0, blockBytes, 0)
  } catch (cause) {
    throw codeOf(cause) === "EBUSY"
      ? new Error("it is already in use on this machine, for example as a file system")
      : cause
  } finally {
    closeSync(descriptor)
  }
}

function sizeOf(native: Native, descriptor: number): number {
  return native.declare("lseek", "long", ["int", "long", "int"])(descriptor, 0, seekEnd)
}
