/** Route lookups via rtnetlink. Nothing is sent to the addresses that are looked up. */

import { addressBytes } from "../../../protocol/configuration/address.ts"
import type { Native } from "./native.ts"
import { unlessRefused } from "./native.ts"
import {
  askRoute,
  attribute,
  attributesOf,
  dumpFlags,
  headerLength,
  netlinkMessage,
  numberAttribute,
  numberIn,
  requestFlag,
} from "./netlink.ts"
import { readOnce } from "./readings.ts"

export interface Route {
  readonly prefix: number
  readonly metric: number
  readonly gateway: Uint8Array | undefined
  /** Index of the interface. 0 for a route with several next hops. */
  readonly index: number
  readonly isInMainTable: boolean
}

const inet = 2
const inet6 = 10
const getRoute = 26
const getRule = 34
/** `struct rtmsg`: family, prefix lengths of destination and source, TOS, table, three more bytes, flags. */
const routeHeader = 12
const prefixOffset = 1
const tableOffset = 4
const typeOffset = 7
const localType = 2
const flagsOffset = 8
/** Asks for the entry of the routing table, and for that table, instead of the result of the lookup. */
const tableEntryFlags = 0x3000
const mainTable = 254
const destinationAttribute = 1
const sourceAttribute = 2
const outputAttribute = 4
const gatewayAttribute = 5
const priorityAttribute = 6
const preferredSourceAttribute = 7
/** A gateway of the other family, after two bytes for that family. */
const viaAttribute = 18
/** The rules for the tables `local`, `main` and `default`. */
const defaultRules = 3

/** An address that only the default route covers, because it is reserved for documentation. */
export function anywhere(like: string): Uint8Array {
  return addressBytes(like.includes(":") ? "3fff::1" : "198.51.100.1")
}

/** Looks up one route, since a dump could be a million routes. Throws `NativeFailure`. */
export function routeTo(
  native: Native,
  destination: Uint8Array,
  { index, from }: { readonly index?: number; readonly from?: Uint8Array | undefined } = {},
): Route | undefined {
  const question = `route ${destination.join()} ${index} ${from?.join()}`
  const route = readOnce(question, () => askForRoute(native, destination, index, from, tableEntryFlags))
  if (route === undefined) return undefined
  const attributes = attributesOf(route, routeHeader)
  const view = Buffer.from(route)
  return {
    prefix: view.readUInt8(headerLength + prefixOffset),
    metric: numberIn(attributes.get(priorityAttribute)),
    gateway: attributes.get(gatewayAttribute),
    index: numberIn(attributes.get(outputAttribute)),
    isInMainTable: view.readUInt8(headerLength + tableOffset) === mainTable,
  }
}

export interface NextHop extends Pick<Route, "gateway" | "index"> {
  /** The address that an unbound socket would get. */
  readonly source: Uint8Array | undefined
  /** The destination is an address of this machine. */
  readonly isLocal: boolean
}

/** Where the kernel would send a packet now, as `ip route get` shows it. Throws `NativeFailure`. */
export function nextHopTo(native: Native, destination: Uint8Array, from?: Uint8Array): NextHop | undefined {
  const route = askForRoute(native, destination, undefined, from, 0)
  if (route === undefined) return undefined
  const attributes = attributesOf(route, routeHeader)
  return {
    gateway: attributes.get(gatewayAttribute) ?? attributes.get(viaAttribute)?.subarray(2),
    index: numberIn(attributes.get(outputAttribute)),
    source: attributes.get(preferredSourceAttribute),
    isLocal: route[headerLength + typeOffset] === localType,
  }
}

function askForRoute(
  native: Native,
  destination: Uint8Array,
  index: number | undefined,
  from: Uint8Array | undefined,
  flags: number,
): Uint8Array | undefined {
  const header = Buffer.alloc(routeHeader)
  header.set([destination.length === 4 ? inet : inet6, 8 * destination.length, 8 * (from?.length ?? 0)])
  header.writeUInt32LE(flags, flagsOffset)
  const parts = [
    attribute(destinationAttribute, destination),
    ...(from === undefined ? [] : [attribute(sourceAttribute, from)]),
    ...(index === undefined ? [] : [numberAttribute(outputAttribute, index)]),
  ]
  const question = netlinkMessage(getRoute, requestFlag, [header, ...parts])
  // The last two are the errors for `prohibit` and `blackhole` routes.
  const noRoute = ["ENETUNREACH", "EHOSTUNREACH", "EACCES", "EINVAL"]
  return unlessRefused(() => askRoute(native, question)[0], noRoute)
}

/** Whether rules (`ip rule`) may select other IPv4 routes than those of the main table. */
export function hasPolicyRouting(native: Native): boolean {
  const header = Buffer.alloc(routeHeader)
  header.writeUInt8(inet)
  const question = netlinkMessage(getRule, requestFlag | dumpFlags, [header])
  const count = (): number => readOnce("rules", () => askRoute(native, question).length)
  // A kernel without policy routing does not know the request.
  return (unlessRefused(count, ["EOPNOTSUPP", "EAFNOSUPPORT"]) ?? 0) > defaultRules
}
