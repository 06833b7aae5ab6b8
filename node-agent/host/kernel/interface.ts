/** Reads network interfaces and their addresses, via rtnetlink. Runs no commands and never blocks. */

import { sameBytes } from "../../../protocol/bytes.ts"
import { addressBytes, unzoned, zoned } from "../../../protocol/configuration/address.ts"
import type { Native } from "./native.ts"
import { unlessRefused } from "./native.ts"
import {
  askRoute,
  attributesIn,
  attributesOf,
  dumpFlags,
  headerLength,
  netlinkMessage,
  numberIn,
  requestFlag,
  textAttribute,
} from "./netlink.ts"
import { readOnce } from "./readings.ts"

export interface NetworkInterface {
  /** The kernel's name, even if the interface was found by an alternative one. */
  readonly name: string
  readonly index: number
  /** Six bytes, zero-padded or truncated. */
  readonly hardwareAddress: Uint8Array
  /** Whether the interface is up and has a carrier. */
  readonly isRunning: boolean
  readonly isLoopback: boolean
  /** A dummy interface only holds addresses. Their packets arrive on other interfaces. */
  readonly isDummy: boolean
  /** Number of carrier changes. */
  readonly carrierChanges: number
  readonly mtu: number
  /** Index of the bridge, bond or team that takes all packets which arrive on this interface. */
  readonly portOf: number | undefined
}

export interface PrefixedAddress {
  /** Literal address, spelled as in the configuration. */
  readonly address: string
  readonly prefix: number
}

/** An interface that has an address, and the prefix length that it uses for it. */
export interface Holder extends Pick<AddressEntry, "prefix" | "origin" | "hasRoute"> {
  readonly on: NetworkInterface
}

export const inet = 2
export const inet6 = 10
const nameLength = 16

/** linux/rtnetlink.h, linux/if_link.h, linux/if.h */
const getLink = 18
/** `struct ifinfomsg`: family, kind of hardware, index, flags, mask of changes. */
export const linkHeader = 16
const linkIndexOffset = 4
const linkFlagsOffset = 8
const hardwareAddressAttribute = 1
const linkNameAttribute = 3
const mtuAttribute = 4
const masterAttribute = 10
const linkInfoAttribute = 18
const kindAttribute = 1
const masterKindAttribute = 4
export const familiesAttribute = 26
const carrierChangesAttribute = 35
const upFlag = 0x1
const loopbackFlag = 0x8
const runningFlag = 0x40

/** Throws `NativeFailure`. */
export function allInterfaces(native: Native): readonly NetworkInterface[] {
  const question = netlinkMessage(getLink, requestFlag | dumpFlags, [linkHeaderOf(0)])
  return readOnce("links", () => askRoute(native, question).map(interfaceIn))
}

export function linkQuestion(index: number, attributes: readonly Uint8Array[]): Uint8Array {
  return netlinkMessage(getLink, requestFlag, [linkHeaderOf(index), ...attributes])
}

export function linkHeaderOf(index: number): Uint8Array {
  const header = Buffer.alloc(linkHeader)
  header.writeInt32LE(index, linkIndexOffset)
  return header
}

/** Finds an interface by its index, name or alternative name. Returns `undefined` if there is none. */
export function findInterface(native: Native, key: string | number): NetworkInterface | undefined {
  return readOnce(`link ${typeof key} ${key}`, () => askForLink(native, key))
}

function askForLink(native: Native, key: string | number): NetworkInterface | undefined {
  const question =
    typeof key === "number" ? linkQuestion(key, []) : linkQuestion(0, [textAttribute(linkNameAttribute, key)])
  return unlessRefused(() => askRoute(native, question).map(interfaceIn)[0], ["ENODEV"])
}

function interfaceIn(link: Uint8Array): NetworkInterface {
  const view = Buffer.from(link.buffer, link.byteOffset + headerLength, linkHeader)
  const attributes = attributesOf(link, linkHeader)
  const flags = view.readUInt32LE(linkFlagsOffset)
  const hardwareAddress = attributes.get(hardwareAddressAttribute) ?? []
  const info = attributesIn(attributes.get(linkInfoAttribute) ?? new Uint8Array())
  // A VRF is a master too, but its interfaces keep their addresses.
  const isPort = ["bridge", "bond", "team", "openvswitch"].includes(textIn(info.get(masterKindAttribute)))
  return {
    name: textIn(attributes.get(linkNameAttribute)),
    index: view.readInt32LE(linkIndexOffset),
    // Tunnels have none, and InfiniBand has a longer one.
    hardwareAddress: Uint8Array.from({ length: 6 }, (_, index) => hardwareAddress[index] ?? 0),
    isRunning: (flags & upFlag) !== 0 && (flags & runningFlag) !== 0,
    isLoopback: (flags & loopbackFlag) !== 0,
    isDummy: textIn(info.get(kindAttribute)) === "dummy",
    carrierChanges: numberIn(attributes.get(carrierChangesAttribute)),
    mtu: numberIn(attributes.get(mtuAttribute)),
    portOf: isPort ? numberIn(attributes.get(masterAttribute)) : undefined,
  }
}

function textIn(value: Uint8Array = new Uint8Array()): string {
  return Buffer.from(value).toString("latin1").split("\0")[0] ?? ""
}

/**
 * The interface that has another address of the same network, if possible one with a carrier. For a /32 or
 * /128 it is the interface with the smallest network that contains the address. `undefined` if there is none.
 * If the prefix spans several networks of the machine, one that contains the address is preferred.
 * A loopback interface is never chosen, even if it has addresses in the network.
 */
export function interfaceOfNetwork(
  native: Native,
  { address, prefix }: PrefixedAddress,
): NetworkInterface | undefined {
  const wanted = addressBytes(address)
  const isHost = prefix === hostPrefix(address)
  const found = addressEntries(native)
    .filter(({ bytes }) => bytes.length === wanted.length && Buffer.compare(bytes, wanted) !== 0)
    .filter((entry) => samePrefix(entry.bytes, wanted, isHost ? entry.prefix : prefix))
    .sort((a, b) => (isHost ? b.prefix - a.prefix : 0))
    .flatMap((entry) => {
      const on = findInterface(native, entry.index)
      return on?.isLoopback === false ? [{ on, isInside: samePrefix(entry.bytes, wanted, entry.prefix) }] : []
    })
  const containing = found.filter(({ isInside }) => isInside)
  const candidates = (containing.length > 0 ? containing : found).map(({ on }) => on)
  return candidates.find(({ isRunning, portOf }) => isRunning && portOf === undefined) ?? candidates[0]
}

export function hostPrefix(address: string): number {
  return address.includes(":") ? 128 : 32
}

/**
 * The interfaces that have the address now, once for each prefix length. Includes interfaces that are down,
 * because they may come up at any moment. With a zone, only that interface is considered.
 */
export function holdersOf(native: Native, text: string): readonly Holder[] {
  const { address, device } = unzoned(text)
  const holders: Holder[] = []
  for (const { index, prefix, origin, hasRoute } of entriesOf(addressList(native), address)) {
    const on = findInterface(native, index)
    if (on !== undefined && (device === undefined || on.name === device))
      holders.push({ on, prefix, origin, hasRoute })
  }
  return holders
}

function entriesOf({ entries, byAddress }: AddressList, address: string): readonly AddressEntry[] {
  const known = byAddress.get(address)
  if (known !== undefined) return known
  const wanted = addressBytes(address)
  const found = entries.filter(({ bytes }) => sameBytes(bytes, wanted))
  byAddress.set(address, found)
  return found
}

/** The interfaces where an agent added the address. Throws `NativeFailure`. */
export function markedHoldersOf(native: Native, address: string): readonly Holder[] {
  return holdersOf(native, address).filter(({ origin }) => origin === "agent")
}

/**
 * The interfaces that have a virtual IP without the mark. A loopback interface qualifies only if `device` is
 * `lo`, because administrators add a virtual IP there so that programs can bind to it on every node. Throws
 * `NativeFailure`.
 */
export function unmarkedHoldersOf(
  native: Native,
  { address, device }: { readonly address: string; readonly device?: string | undefined },
): readonly Holder[] {
  return holdersOf(native, zoned({ address, device })).filter(
    ({ on, origin }) => origin !== "agent" && (!on.isLoopback || device === "lo"),
  )
}

/** An interface address as the kernel reports it in a reply or a notification. */
export interface AddressEntry {
  readonly bytes: Uint8Array
  readonly prefix: number
  /** Index of the interface. */
  readonly index: number
  /** `false` if the address was removed. */
  readonly isAdded: boolean
  /**
   * `agent`: has the mark. `plain`: has only the attributes that releases before 0.3.0 set, so one of them
   * may have added it. `other`: has a lifetime, a broadcast address, a metric or similar.
   */
  readonly origin: "agent" | "plain" | "other"
  /** Whether a route to its network comes with the address. */
  readonly hasRoute: boolean
}

/** All addresses of all interfaces. Throws `NativeFailure`. */
export function addressEntries(native: Native): readonly AddressEntry[] {
  return addressList(native).entries
}

interface AddressList {
  /** The kernel's answer. */
  readonly bytes: Buffer
  readonly entries: readonly AddressEntry[]
  /** The entries of the addresses that were looked up. */
  readonly byAddress: Map<string, readonly AddressEntry[]>
}

let lastList: AddressList | undefined

/** The kernel is asked every time, but the same answer is not parsed and searched again. */
function addressList(native: Native): AddressList {
  return readOnce("addresses", () => {
    const question = netlinkMessage(getAddress, requestFlag | dumpFlags, [new Uint8Array(addressHeader)])
    const messages = askRoute(native, question)
    const bytes = Buffer.concat(messages)
    if (!lastList?.bytes.equals(bytes))
      lastList = { bytes, entries: messages.map(addressEntryIn), byAddress: new Map() }
    return lastList
  })
}

export function addressEntryIn(message: Uint8Array): AddressEntry {
  const view = Buffer.from(message.buffer, message.byteOffset, message.length)
  const attributes = attributesOf(message, addressHeader)
  return {
    bytes: attributes.get(localAttribute) ?? attributes.get(addressAttribute) ?? new Uint8Array(),
    prefix: view.readUInt8(headerLength + prefixOffset),
    index: view.readUInt32LE(headerLength + indexOffset),
    isAdded: view.readUInt16LE(messageTypeOffset) === newAddress,
    origin: originIn(view, attributes),
    hasRoute: (numberIn(attributes.get(flagsAttribute)) & noPrefixRoute) === 0,
  }
}

function originIn(message: Buffer, attributes: ReadonlyMap<number, Uint8Array>): AddressEntry["origin"] {
  const metric = numberIn(attributes.get(metricAttribute))
  if (metric === markMetric) return "agent"
  const expected = permanentFlag | (message.readUInt8(headerLength) === inet6 ? noDuplicateCheck : 0)
  const flags = numberIn(attributes.get(flagsAttribute)) & (expected | noPrefixRoute)
  const isLabelled = attributes.get(labelAttribute)?.includes(":".charCodeAt(0)) === true
  const hasMore = metric !== 0 || isLabelled || attributes.has(broadcastAttribute)
  return flags === expected && !hasMore ? "plain" : "other"
}

/** Accepts a name, an alternative name or an index as text. Returns 0 if there is no such interface. */
export function indexOfName(native: Native, name: string): number {
  if (/^\d+$/.test(name)) return Number(name)
  return native.declare("if_nametoindex", "int", ["bytes"])(Buffer.from(`${name}\0`))
}

/** Returns `undefined` if the interface no longer exists. */
export function nameOfIndex(native: Native, index: number): string | undefined {
  const name = Buffer.alloc(nameLength)
  // Returns a null pointer if there is none.
  const found = native.declare("if_indextoname", "long", ["unsigned", "bytes"])(index, name)
  return found === 0 ? undefined : name.toString("latin1").split("\0")[0]
}

export function samePrefix(a: Uint8Array, b: Uint8Array, prefix: number): boolean {
  return a.every((byte, index) => {
    const bits = Math.min(Math.max(prefix - 8 * index, 0), 8)
    return (byte ^ (b[index] ?? 0)) >> (8 - bits) === 0
  })
}

const broadcastAttribute = 4
export const newAddress = 20
/**
 * Disables duplicate address detection, which blocks an IPv6 address for a second. The agent does its own
 * check.
 */
export const noDuplicateCheck = 0x02
export const noPrefixRoute = 0x200
const getAddress = 22
const messageTypeOffset = 4
/** `struct ifaddrmsg`: family, prefix, flags, scope, index. */
const addressHeader = 8
const prefixOffset = 1
export const indexOffset = 4
export const localAttribute = 2
export const addressAttribute = 1
const labelAttribute = 3
export const flagsAttribute = 8
export const metricAttribute = 9
/** "Qb". Higher than network managers' metrics, so a virtual IP's route never displaces theirs. */
export const markMetric = 0x5162
const permanentFlag = 0x80
