/**
 * Receives the claims that other machines make to addresses: ARP packets with the address as their sender,
 * and neighbour advertisements.
 *
 * All IPv4 addresses share one socket, and so do the IPv6 addresses of an interface. The kernel queues only
 * packets about watched addresses, so a busy network neither wakes this process nor crowds out an answer.
 */
import { close } from "node:fs"
import { filterSocket } from "../../host/datagrams/native-socket.ts"
import { passAnyOf } from "../../host/datagrams/socket-filter.ts"
import {
  int32,
  type Native,
  NativeFailure,
  type NativeFunction,
  wouldBlock,
} from "../../host/kernel/native.ts"

/** linux/socket.h, linux/if_ether.h, linux/icmpv6.h */
export const familyPacket = 17
export const rawQuiet = 3 | 0o4000 | 0o2000000
export const arpProtocol = 0x0806
export const icmpv6 = 58
export const neighbourAdvertisement = 136
export const targetOption = 2
/** Length of `struct sockaddr_ll`. */
export const linkLength = 20
const familyInet6 = 10
const icmpv6Filter = 1
const socketLevel = 1
const bindToIndex = 62

/** Offsets of the claimed address, its last four bytes, and the claimant's hardware address. */
const arpLayout = { address: 28, end: 28, hardware: 22, length: 42 }
const advertisementLayout = { address: 8, end: 20, hardware: 26, length: 32 }
/** Packets read per call, which is more than a receive buffer of the default size holds. */
const packetsMax = 1_024
/** More claimants of one address are a flood. */
const claimantsMax = 16

interface Watch {
  readonly index: number
  readonly address: Buffer
  /** The last four bytes of the address. */
  readonly end: number
  /** Hardware addresses, in hexadecimal. */
  readonly claimants: Set<string>
}

/** Keyed by the index of the interface for IPv6. The socket for IPv4 has the key -1. */
const listeners = new Map<number, Listener>()

/** The claims to one address on one interface. */
export class Claims {
  readonly #key: number
  readonly #listener: Listener
  readonly #watch: Watch

  /** Throws `NativeFailure`. */
  constructor(native: Native, index: number, address: Uint8Array) {
    const isIpv6 = address.length === 16
    this.#key = isIpv6 ? index : -1
    this.#listener = listeners.get(this.#key) ?? new Listener(native, isIpv6 ? index : undefined)
    listeners.set(this.#key, this.#listener)
    const bytes = Buffer.from(address)
    this.#watch = { index, address: bytes, end: bytes.readUInt32BE(bytes.length - 4), claimants: new Set() }
    this.#listener.add(this.#watch)
  }

  /** The hardware addresses that have claimed the address since the last call. */
  take(): readonly Buffer[] {
    this.#listener.read()
    const found = [...this.#watch.claimants].map((each) => Buffer.from(each, "hex"))
    this.#watch.claimants.clear()
    return found
  }

  close(): void {
    if (this.#listener.remove(this.#watch)) listeners.delete(this.#key)
  }
}

class Listener {
  readonly #native: Native
  /** `undefined` for ARP. That socket is bound to no interface, so it outlives one that is recreated. */
  readonly #index: number | undefined
  readonly #layout: typeof arpLayout
  readonly #descriptor: number
  readonly #receive: NativeFunction
  readonly #watches = new Set<Watch>()
  /** The last four bytes of each address that the filter passes. */
  #passed: ReadonlySet<number> = new Set()
  readonly #packet = Buffer.alloc(64)
  readonly #from = Buffer.alloc(linkLength)

  constructor(native: Native, index: number | undefined) {
    this.#native = native
    this.#index = index
    this.#layout = index === undefined ? arpLayout : advertisementLayout
    this.#receive = native.declare(
      "recvfrom",
      "long",
      ["int", "bytes", "size", "int", "bytes", "bytes"],
      wouldBlock,
    )
    const socket = native.declare("socket", "int", ["int", "int", "int"])
    const arpInNetworkOrder = ((arpProtocol & 0xff) << 8) | (arpProtocol >> 8)
    this.#descriptor =
      index === undefined
        ? socket(familyPacket, rawQuiet, arpInNetworkOrder)
        : socket(familyInet6, rawQuiet, icmpv6)
    if (index !== undefined) this.#receiveAdvertisementsOnly(index)
  }

  add(watch: Watch): void {
    // Earlier claims are not the new watch's.
    this.read()
    this.#watches.add(watch)
    if (this.#passed.has(watch.end)) return
    this.#passed = new Set([...this.#watches].map(({ end }) => end))
    // If the kernel refuses the new filter, the old one must not stay.
    filterSocket(this.#native, this.#descriptor, undefined)
    filterSocket(this.#native, this.#descriptor, passAnyOf(this.#layout.end, [...this.#passed]))
  }

  /** Returns whether that was the last watch, which closes the socket. */
  remove(watch: Watch): boolean {
    if (!this.#watches.delete(watch) || this.#watches.size > 0) return false
    // Closing a packet socket waits for all CPUs.
    close(this.#descriptor, () => undefined)
    return true
  }

  /** Hands the queued claims to their watches. */
  read(): void {
    const packet = this.#packet
    const at = this.#layout
    for (let count = 0; count < packetsMax; count += 1) {
      const length = this.#next()
      if (length === undefined) return
      // An advertisement names its sender only if it has that option.
      if (length < at.length || (this.#index !== undefined && packet[24] !== targetOption)) continue
      const on = this.#index ?? this.#from.readInt32LE(4)
      const end = packet.readUInt32BE(at.end)
      for (const watch of this.#watches) {
        if (watch.end !== end || watch.index !== on) continue
        const { address, claimants } = watch
        const isAbout = address.compare(packet, at.address, at.end + 4) === 0
        if (isAbout && claimants.size < claimantsMax)
          claimants.add(packet.toString("hex", at.hardware, at.hardware + 6))
      }
    }
  }

  #next(): number | undefined {
    try {
      const length = this.#receive(
        this.#descriptor,
        this.#packet,
        this.#packet.length,
        0,
        this.#from,
        int32(linkLength),
      )
      return length < 0 ? undefined : length
    } catch (cause) {
      // The socket reports an error only once, for example that an interface went down.
      if (cause instanceof NativeFailure) return undefined
      throw cause
    }
  }

  #receiveAdvertisementsOnly(index: number): void {
    const blocked = Buffer.alloc(32, 0xff)
    const word = (neighbourAdvertisement >> 5) * 4
    blocked.writeUInt32LE((0xffff_ffff & ~(1 << (neighbourAdvertisement & 31))) >>> 0, word)
    const set = this.#native.declare("setsockopt", "int", ["int", "int", "int", "bytes", "unsigned"])
    try {
      set(this.#descriptor, icmpv6, icmpv6Filter, blocked, blocked.length)
      // Routers on different networks often have the same link-local address.
      set(this.#descriptor, socketLevel, bindToIndex, int32(index), 4)
    } catch (cause) {
      close(this.#descriptor, () => undefined)
      throw cause
    }
  }
}
