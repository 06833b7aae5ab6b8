/**
 * Tracks which interfaces have this node's addresses.
 *
 * The kernel's notifications are queued in a socket until `update` reads them. The real-time process avoids
 * querying the kernel, because a query may block behind another process that is changing interfaces. It
 * queries only at startup, and after the kernel has dropped notifications.
 */
import { addressBytes, isLinkLocal } from "../../../protocol/configuration/address.ts"
import { type AddressEntry, addressEntries, addressEntryIn, indexOfName, nameOfIndex } from "./interface.ts"
import type { Native } from "./native.ts"
import { NetlinkSocket, netlinkRoute } from "./netlink.ts"

/** Identifies the interface that a socket is bound to. A deleted and recreated one has a new index. */
export interface InterfaceId {
  readonly index: number
  readonly name: string
}

interface PlacedAddress {
  readonly address: string
  readonly device?: string | undefined
}

/** linux/rtnetlink.h: notification groups, as bit masks. */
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
    // Subscribe before the first query, so that no change is missed.
    this.#socket.subscribe(ipv4Addresses | ipv6Addresses)
    this.#entries = addressEntries(native)
  }

  /** Applies the changes since the last call and returns whether there were any. Throws `NativeFailure`. */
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
   * The interface through which other machines reach a local address, which may include a zone
   * (`fe80::1%eth0`). If several have the address, the one that had it first. `undefined` for a loopback or
   * wildcard address, and if no interface has it.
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

  /** Whether the address has `unmarkedHoldersOf`, and no interface has it with the mark. */
  isUnmarked(ip: PlacedAddress): boolean {
    return (
      !this.isMarked(ip) && this.#entriesOf(ip).some(({ index }) => index !== loopback || ip.device === "lo")
    )
  }

  isMarked(ip: PlacedAddress): boolean {
    return this.#entriesOf(ip).some(({ origin }) => origin === "agent")
  }

  #entriesOf({ address, device }: PlacedAddress): readonly AddressEntry[] {
    const wanted = addressBytes(address)
    return this.#entries
      .filter(({ bytes }) => Buffer.compare(bytes, wanted) === 0)
      .filter(({ index }) => !isLinkLocal(address) || nameOfIndex(this.#native, index) === device)
  }

  /** Whether any interface has the address, including loopback and interfaces without a carrier. */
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
