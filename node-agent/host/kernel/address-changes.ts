/**
 * Adds and removes addresses, via rtnetlink. Runs no commands and never blocks.
 *
 * Each address that the agent adds carries a mark (SPEC G8.4). The mark is a metric. The kernel has stored it
 * with IPv4 and IPv6 addresses since 4.18, while IFA_PROTO needs 5.18 and labels exist only for IPv4. Any
 * program can overwrite it, so a missing mark does not prove that an address is the machine's own.
 */

import { addressBytes, addressText } from "../../../protocol/configuration/address.ts"
import {
  addressAttribute,
  familiesAttribute,
  flagsAttribute,
  type Holder,
  hostPrefix,
  indexOffset,
  inet,
  inet6,
  linkHeader,
  linkHeaderOf,
  linkQuestion,
  localAttribute,
  markMetric,
  metricAttribute,
  type NetworkInterface,
  newAddress,
  noDuplicateCheck,
  noPrefixRoute,
  type PrefixedAddress,
} from "./interface.ts"
import type { Native } from "./native.ts"
import { unlessRefused } from "./native.ts"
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
  requestFlag,
} from "./netlink.ts"
import { anywhere, routeTo } from "./routes.ts"

const setLink = 19

const deleteAddress = 21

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

/** Makes the address an ordinary one, without interrupting it. Throws `NativeFailure`. */
export function removeMark(native: Native, { on, prefix, hasRoute }: Holder, address: string): void {
  const flags = requestFlag | acknowledgeFlag | replaceFlag
  // For IPv6, the kernel ignores a metric of 0.
  ask(native, newAddress, flags, on, { address, prefix }, marked(address, { hasRoute }, markMetric - 1))
}

function marked(
  address: string,
  { hasRoute }: Pick<Holder, "hasRoute">,
  metric = markMetric,
): readonly Uint8Array[] {
  return [
    numberAttribute(flagsAttribute, noDuplicateCheck | (hasRoute ? 0 : noPrefixRoute)),
    numberAttribute(metricAttribute, metric),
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
  const isIpv6 = address.address.includes(":")
  unlessRefused(isIpv6 ? remove : () => keepingSecondaries(native, on, remove), ["EADDRNOTAVAIL", "ENODEV"])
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
    unlessRefused(() => askRoute(native, request), ["ENOENT"])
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
