/**
 * Knows which interfaces have this node's own addresses, also after they change.
 *
 * The kernel's notifications wait in a socket until `update` reads them. The real-time process does not ask
 * the kernel instead, because the answer may wait for another program that changes interfaces. Only the first
 * look asks, and one after the kernel had to drop notifications.
 */
import { addressBytes } from "../../../protocol/configuration/address.ts"
import { type AddressEntry, addressEntries, addressEntryIn, indexOfName, nameOfIndex } from "./interface.ts"
import type { Native } from "./native.ts"
import { NetlinkSocket, netlinkRoute } from "./netlink.ts"

/** An interface as sockets are bound to it. One that was deleted and created again has another index. */
export interface InterfaceId {
  readonly index: number
  readonly name: string
}

/** linux/rtnetlink.h: groups of notifications, as bits. */
const ipv4Addresses = 0x10
const ipv6Addresses = 0x100
/** The kernel gives this index to the loopback interface. */
const loopback = 1

export class InterfaceWatch {
  readonly #native: Native
  readonly #socket: NetlinkSocket
  #entries: readonly AddressEntry[]

  /** Throws `NativeFailure`. */
  constructor(native: Native) {
    this.#native = native
    this.#socket = new NetlinkSocket(native, netlinkRoute)
    // Subscribed before the first look, so that no change is missed.
    this.#socket.subscribe(ipv4Addresses | ipv6Addresses)
    this.#entries = addressEntries(native)
  }

  /** Takes the changes since the last call. Returns whether there were any. Throws `NativeFailure`. */
  update(): boolean {
    const notifications = this.#socket.notifications()
    if (notifications === undefined) this.#entries = addressEntries(this.#native)
    for (const message of notifications ?? []) {
      const changed = addressEntryIn(message)
      const others = this.#entries.filter((entry) => !isSame(entry, changed))
      if (!changed.isAdded) this.#entries = others
      else if (others.length === this.#entries.length) this.#entries = [...others, changed]
      // An address that is announced again keeps its place.
      else this.#entries = this.#entries.map((entry) => (isSame(entry, changed) ? changed : entry))
    }
    return notifications === undefined || notifications.length > 0
  }

  /**
   * The interface through which other machines reach an own address, which may name its interface
   * (`fe80::1%eth0`). If several have it, the one that had it first. `undefined` for a loopback or wildcard
   * address, and if no interface has it.
   */
  interfaceOf(host: string): InterfaceId | undefined {
    const [address = "", scope] = host.split("%")
    const wanted = addressBytes(address)
    const scoped = scope === undefined ? undefined : indexOfName(this.#native, scope)
    for (const { bytes, index } of this.#entries) {
      if (index === loopback || (scoped !== undefined && index !== scoped)) continue
      const name = Buffer.compare(bytes, wanted) === 0 ? nameOfIndex(this.#native, index) : undefined
      if (name !== undefined) return { index, name }
    }
    return undefined
  }

  /** As `interfaceOwning` finds, but not while an agent has added the address as well. */
  isOwn({ address, device }: { readonly address: string; readonly device: string | undefined }): boolean {
    const wanted = addressBytes(address)
    const entries = this.#entries.filter(({ bytes }) => Buffer.compare(bytes, wanted) === 0)
    if (entries.some(({ origin }) => origin === "agent")) return false
    return entries.some(({ index }) => index !== loopback || device === "lo")
  }

  /** Whether any interface has the address, also one without a carrier or the loopback interface. */
  has(host: string): boolean {
    const wanted = addressBytes(host.split("%")[0] ?? "")
    return this.#entries.some(({ bytes }) => Buffer.compare(bytes, wanted) === 0)
  }

  close(): void {
    this.#socket.close()
  }
}

function isSame(a: AddressEntry, b: AddressEntry): boolean {
  return a.index === b.index && a.prefix === b.prefix && Buffer.compare(a.bytes, b.bytes) === 0
}
