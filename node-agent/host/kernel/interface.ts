/**
 * Network interfaces and their addresses, via rtnetlink. Runs no commands and never blocks.
 *
 * Each address that the agent adds carries a mark (SPEC G8.4). The mark is a metric. The kernel has stored it
 * with IPv4 and IPv6 addresses since 4.18, while IFA_PROTO needs 5.18 and labels exist only for IPv4. Any
 * program can overwrite it, so a missing mark does not prove that an address is the machine's own.
 */
import { sameBytes } from "../../../protocol/bytes.ts"
import { addressBytes, addressText, unzoned, zoned } from "../../../protocol/configuration/address.ts"
import type { Native } from "./native.ts"
import {
  acknowledgeFlag,
  askRoute,
  attribute,
  attributesIn,
  attributesOf,
  createFlag,
  dumpFlags,
  headerLength,
  nested,
  netlinkMessage,
  numberAttribute,
  numberIn,
  requestFlag,
  textAttribute,
  unlessGone,
} from "./netlink.ts"
import { readOnce } from "./readings.ts"
import { anywhere, routeTo } from "./routes.ts"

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

const inet = 2
const inet6 = 10
const nameLength = 16

/** linux/rtnetlink.h, linux/if_link.h, linux/if.h */
const getLink = 18
const setLink = 19
/** `struct ifinfomsg`: family, kind of hardware, index, flags, mask of changes. */
const linkHeader = 16
const linkIndexOffset = 4
const linkFlagsOffset = 8
const hardwareAddressAttribute = 1
const linkNameAttribute = 3
const mtuAttribute = 4
const masterAttribute = 10
const linkInfoAttribute = 18
const kindAttribute = 1
const masterKindAttribute = 4
const familiesAttribute = 26
const carrierChangesAttribute = 35
const upFlag = 0x1
const loopbackFlag = 0x8
const runningFlag = 0x40

/** Finds an interface by its name or an alternative name. Returns `undefined` if there is none. */
export function findInterface(native: Native, name: string): NetworkInterface | undefined {
  return readLink(native, name)
}

/** Returns `undefined` if the interface no longer exists. */
export function interfaceAt(native: Native, index: number): NetworkInterface | undefined {
  return readLink(native, index)
}

/** Throws `NativeFailure`. */
export function allInterfaces(native: Native): readonly NetworkInterface[] {
  const question = netlinkMessage(getLink, requestFlag | dumpFlags, [linkHeaderOf(0)])
  return readOnce("links", () => askRoute(native, question).map(interfaceIn))
}

function linkQuestion(index: number, attributes: readonly Uint8Array[]): Uint8Array {
  return netlinkMessage(getLink, requestFlag, [linkHeaderOf(index), ...attributes])
}

function linkHeaderOf(index: number): Uint8Array {
  const header = Buffer.alloc(linkHeader)
  header.writeInt32LE(index, linkIndexOffset)
  return header
}

function readLink(native: Native, key: string | number): NetworkInterface | undefined {
  return readOnce(`link ${typeof key} ${key}`, () => askForLink(native, key))
}

function askForLink(native: Native, key: string | number): NetworkInterface | undefined {
  const question =
    typeof key === "number" ? linkQuestion(key, []) : linkQuestion(0, [textAttribute(linkNameAttribute, key)])
  let link: NetworkInterface | undefined
  unlessGone(["ENODEV"], () => {
    link = askRoute(native, question).map(interfaceIn)[0]
  })
  return link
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
      const on = interfaceAt(native, entry.index)
      return on?.isLoopback === false ? [{ on, isInside: samePrefix(entry.bytes, wanted, entry.prefix) }] : []
    })
  const containing = found.filter(({ isInside }) => isInside)
  const candidates = (containing.length > 0 ? containing : found).map(({ on }) => on)
  return candidates.find(({ isRunning, portOf }) => isRunning && portOf === undefined) ?? candidates[0]
}

function hostPrefix(address: string): number {
  return address.includes(":") ? 128 : 32
}

/**
 * The interfaces that have the address now, once for each prefix length. Includes interfaces that are down,
 * because they may come up at any moment. With a zone, only that interface is considered.
 */
export function holdersOf(native: Native, text: string): readonly Holder[] {
  const { address, device } = unzoned(text)
  const wanted = addressBytes(address)
  return addressEntries(native).flatMap(({ bytes, index, prefix, origin, hasRoute }) => {
    if (!sameBytes(bytes, wanted)) return []
    const on = interfaceAt(native, index)
    return on === undefined || (device !== undefined && on.name !== device)
      ? []
      : [{ on, prefix, origin, hasRoute }]
  })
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
  return readOnce("addresses", () => {
    const question = netlinkMessage(getAddress, requestFlag | dumpFlags, [new Uint8Array(addressHeader)])
    return askRoute(native, question).map(addressEntryIn)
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

const newAddress = 20
const deleteAddress = 21
const getAddress = 22
const messageTypeOffset = 4
/** `struct ifaddrmsg`: family, prefix, flags, scope, index. */
const addressHeader = 8
const prefixOffset = 1
const indexOffset = 4
const localAttribute = 2
const addressAttribute = 1
const labelAttribute = 3
const broadcastAttribute = 4
const flagsAttribute = 8
const metricAttribute = 9
/** "Qb". Higher than network managers' metrics, so a virtual IP's route never displaces theirs. */
export const markMetric = 0x5162
const permanentFlag = 0x80
const noPrefixRoute = 0x200
/**
 * Disables duplicate address detection, which blocks an IPv6 address for a second. The agent does its own
 * check.
 */
const noDuplicateCheck = 0x02

/**
 * `struct ifa_cacheinfo`: preferred and valid lifetime in seconds, and two times that the kernel fills
 * in. The kernel does not choose an IPv6 address without preferred lifetime as the source of new
 * connections, which would break when the address moves.
 */
const lifetimesAttribute = 6
const notPreferred = Buffer.from("00000000ffffffff0000000000000000", "hex")

/**
 * Adds the address with the mark. Throws `NativeFailure`, with EEXIST if the interface has the address,
 * because replacing it would put the mark on an address of the machine.
 */
export function addAddress(native: Native, on: NetworkInterface, { address, prefix }: PrefixedAddress): void {
  // On a loopback interface, a shorter prefix would make all addresses of the network local.
  const added = { address, prefix: on.isLoopback ? hostPrefix(address) : prefix }
  const hasRoute = !address.includes(":") || !hasOwnRoute(native, on, added)
  ask(
    native,
    newAddress,
    requestFlag | acknowledgeFlag | createFlag,
    on,
    added,
    marked(address, { hasRoute }),
  )
}

/** linux/netlink.h */
const replaceFlag = 0x100

/** Gives an address its mark and its lifetimes back, without interrupting it. Throws `NativeFailure`. */
export function restoreMark(native: Native, holder: Holder, address: string): void {
  const flags = requestFlag | acknowledgeFlag | replaceFlag
  ask(native, newAddress, flags, holder.on, { address, prefix: holder.prefix }, marked(address, holder))
}

function marked(address: string, { hasRoute }: Pick<Holder, "hasRoute">): readonly Uint8Array[] {
  return [
    numberAttribute(flagsAttribute, noDuplicateCheck | (hasRoute ? 0 : noPrefixRoute)),
    numberAttribute(metricAttribute, markMetric),
    ...(address.includes(":") ? [attribute(lifetimesAttribute, notPreferred)] : []),
  ]
}

/**
 * Whether the machine already has its own route to the network. The virtual IP then adds none, because
 * removing an IPv6 address also removes the first route to its network, whoever added that route.
 */
function hasOwnRoute(native: Native, on: NetworkInterface, { address, prefix }: PrefixedAddress): boolean {
  // The address itself may be local, on a loopback interface.
  const neighbour = addressBytes(address).map((byte, index) => (index === 15 ? byte ^ 1 : byte))
  const route = routeTo(native, neighbour, on)
  return route?.prefix === prefix && route.gateway === undefined && route.metric !== markMetric
}

/** The default gateway behind this interface, for the family of `address`. Throws `NativeFailure`. */
export function gatewayOf(native: Native, on: NetworkInterface, address: string): string | undefined {
  const gateway = routeTo(native, anywhere(address), on)?.gateway
  return gateway && addressText(gateway)
}

/** Removes this address and no other. Succeeds if the address is not there. Throws `NativeFailure`. */
export function removeAddress(native: Native, on: NetworkInterface, address: PrefixedAddress): void {
  const remove = (): void => ask(native, deleteAddress, requestFlag | acknowledgeFlag, on, address, [])
  unlessGone(["EADDRNOTAVAIL", "ENODEV"], () => {
    if (address.address.includes(":")) remove()
    else keepingSecondaries(native, on, remove)
  })
}

/**
 * Removing an IPv4 address also removes all later addresses in its network, unless `promote_secondaries` is
 * set on the interface. This function sets it while `remove` runs.
 */
function keepingSecondaries(native: Native, on: NetworkInterface, remove: () => void): void {
  const isSet = promotesSecondaries(native, on)
  if (!isSet) promoteSecondaries(native, on, 1)
  try {
    remove()
  } finally {
    if (!isSet) promoteSecondaries(native, on, 0)
  }
}

/** linux/ip.h, linux/if_link.h: an array of 32-bit settings, which are numbered from 1. */
const ipv4Settings = 1
const promoteSetting = 20

function promotesSecondaries(native: Native, on: NetworkInterface): boolean {
  const [link] = askRoute(native, linkQuestion(on.index, []))
  const families = link === undefined ? undefined : attributesOf(link, linkHeader).get(familiesAttribute)
  const ipv4 = families === undefined ? undefined : attributesIn(families).get(inet)
  const settings = ipv4 === undefined ? undefined : attributesIn(ipv4).get(ipv4Settings)
  return settings !== undefined && Buffer.from(settings).readUInt32LE(4 * (promoteSetting - 1)) !== 0
}

function promoteSecondaries(native: Native, on: NetworkInterface, value: 0 | 1): void {
  const setting = attribute(promoteSetting, Uint8Array.of(value, 0, 0, 0))
  const families = nested(familiesAttribute, nested(inet, nested(ipv4Settings, setting)))
  const flags = requestFlag | acknowledgeFlag
  askRoute(native, netlinkMessage(setLink, flags, [linkHeaderOf(on.index), families]))
}

const getNeighbour = 30
const deleteNeighbour = 29
/** `struct ndmsg`: family, padding, index, state, flags, type. */
const neighbourHeader = 12
const neighbourStateOffset = 8
const destinationAttribute = 1
/** The kernel is still resolving the neighbour's hardware address. */
const incompleteState = 0x01

/**
 * Drops packets queued for neighbour resolution on this interface, for the family of `address`.
 *
 * The kernel keeps such packets for three seconds, even if their source address has been removed. Throws
 * `NativeFailure`.
 */
export function dropWaiting(native: Native, on: NetworkInterface, address: string): void {
  const family = addressBytes(address).length === 4 ? inet : inet6
  const header = (): Buffer => {
    const bytes = Buffer.alloc(neighbourHeader)
    bytes.writeUInt8(family, 0)
    bytes.writeUInt32LE(on.index, indexOffset)
    return bytes
  }
  for (const message of askRoute(native, netlinkMessage(getNeighbour, requestFlag | dumpFlags, [header()]))) {
    const view = Buffer.from(message)
    const isWaitedFor = (view.readUInt16LE(headerLength + neighbourStateOffset) & incompleteState) !== 0
    const destination = attributesOf(message, neighbourHeader).get(destinationAttribute)
    if (view.readUInt32LE(headerLength + indexOffset) !== on.index || !isWaitedFor) continue
    if (destination === undefined) continue
    const parts = [header(), attribute(destinationAttribute, destination)]
    const request = netlinkMessage(deleteNeighbour, requestFlag | acknowledgeFlag, parts)
    unlessGone(["ENOENT"], () => askRoute(native, request))
  }
}

function ask(
  native: Native,
  type: number,
  flags: number,
  on: NetworkInterface,
  { address, prefix }: PrefixedAddress,
  more: readonly Uint8Array[],
): void {
  const bytes = addressBytes(address)
  const header = Buffer.from([bytes.length === 4 ? inet : inet6, prefix, 0, 0, 0, 0, 0, 0])
  header.writeUInt32LE(on.index, indexOffset)
  // Without the second attribute, the kernel would remove the IPv4 address regardless of prefix length.
  const attributes = [attribute(localAttribute, bytes), attribute(addressAttribute, bytes), ...more]
  askRoute(native, netlinkMessage(type, flags, [header, ...attributes]))
}
