/** Reads from the kernel which addresses the path to a server needs (SPEC W25). Throws `NativeFailure`. */
import { sameBytes } from "../../../protocol/bytes.ts"
import { addressBytes, addressText, zoned } from "../../../protocol/configuration/address.ts"
import type { Path } from "../../../protocol/frames/paths.ts"
import { addressEntries, nameOfIndex, samePrefix } from "../../host/kernel/interface.ts"
import type { Native } from "../../host/kernel/native.ts"
import { type NextHop, nextHopTo, routeTo } from "../../host/kernel/routes.ts"

export interface Target {
  readonly address: string
  /** The address that the socket is bound to. */
  readonly from?: string | undefined
  /** The local address of the last connection. */
  readonly lastSource?: string | undefined
}

/** The path in use, then those that are left without its source address. Empty without a route. */
export function pathsTo(native: Native, { address, from, lastSource }: Target): readonly Omit<Path, "to">[] {
  const destination = addressBytes(address)
  const bound = from === undefined ? undefined : addressBytes(from)
  const hop = nextHopTo(native, destination, bound?.length === destination.length ? bound : undefined)
  if (hop === undefined) return []
  const server = addressText(destination)
  if (hop.isLocal) return [isVirtual(native, destination) ? { server } : {}]
  const via = ({ gateway, index }: Pick<NextHop, "gateway" | "index">) => ({
    server,
    gateway: gateway && zoned({ address: addressText(gateway), device: nameOfIndex(native, index) }),
  })
  if (bound !== undefined || hop.source === undefined || !isVirtual(native, hop.source)) return [via(hop)]
  const gated = { ...via(hop), source: addressText(hop.source) }
  if (ownSourceFor(native, address) !== undefined)
    return lastSource === gated.source ? [gated, via(hop)] : [via(hop)]
  const interfaces = ownEntries(native).flatMap(({ bytes, index }) =>
    bytes.length === destination.length && index !== hop.index ? [index] : [],
  )
  const routes = [...new Set(interfaces)].flatMap((index) => routeTo(native, destination, { index }) ?? [])
  return [gated, ...routes.filter(({ index }) => index !== hop.index).map(via)]
}

/** An own address to connect from, if the kernel would choose a virtual IP. */
export function ownSourceFor(native: Native, address: string): string | undefined {
  const destination = addressBytes(address)
  const hop = nextHopTo(native, destination)
  if (hop?.source === undefined || hop.isLocal || !isVirtual(native, hop.source)) return undefined
  const neighbours = [hop.source, hop.gateway ?? destination]
  const own = ownEntries(native).find(
    ({ bytes, prefix, index }) =>
      index === hop.index &&
      bytes.length === destination.length &&
      neighbours.some((each) => samePrefix(bytes, each, prefix)),
  )
  return own && addressText(own.bytes)
}

/** Without virtual IPs, and without the loopback and link-local addresses that any machine may have. */
export function ownEntries(native: Native) {
  return addressEntries(native).filter(
    ({ bytes, origin }) => origin !== "agent" && !/^(127\.|::1$|fe80:)/.test(addressText(bytes)),
  )
}

function isVirtual(native: Native, address: Uint8Array): boolean {
  return addressEntries(native).some(({ bytes, origin }) => origin === "agent" && sameBytes(bytes, address))
}
