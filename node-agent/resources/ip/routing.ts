/**
 * Conflicts between a virtual IP and the machine's routes (SPEC G8.7, G8.8). The results are the same whether
 * or not the machine has the address at the moment. The functions throw `NativeFailure`.
 */
import { addressBytes, isLinkLocal } from "../../../protocol/configuration/address.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import {
  addressEntries,
  findInterface,
  markMetric,
  type NetworkInterface,
  type PrefixedAddress,
  samePrefix,
} from "../../host/kernel/interface.ts"
import type { Native } from "../../host/kernel/native.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { readOnce } from "../../host/kernel/readings.ts"
import { anywhere, hasPolicyRouting, type Route, routeTo } from "../../host/kernel/routes.ts"
import type { ClusterHost } from "../context.ts"

/** Reports the first host whose traffic the route for the address's network would divert. */
export function capturedRoute(
  native: Native,
  on: NetworkInterface,
  { address, prefix }: PrefixedAddress,
  hosts: readonly ClusterHost[],
): Obstacle | undefined {
  if (on.isLoopback || isLinkLocal(address)) return undefined
  const network = addressBytes(address).map(
    (byte, index) => byte & (0xff00 >> Math.min(Math.max(prefix - 8 * index, 0), 8)),
  )
  // The virtual IPs of a node are usually in one network.
  const question = `captured by ${network.join()}/${prefix} on ${on.index}`
  const captured = readOnce(question, () => capturedHost(native, on, { network, prefix }, hosts))
  if (captured === undefined) return undefined
  return {
    cause: "captures-route",
    detail: `${address}/${prefix} on ${on.name} cuts off ${captured.name} (${captured.host})`,
  }
}

function capturedHost(
  native: Native,
  on: NetworkInterface,
  { network, prefix }: { readonly network: Uint8Array; readonly prefix: number },
  hosts: readonly ClusterHost[],
): ClusterHost | undefined {
  return hosts.find(({ host, from }) => {
    const bytes = addressBytes(host)
    if (bytes.length !== network.length || !samePrefix(bytes, network, prefix)) return false
    const source = from === undefined ? undefined : addressBytes(from)
    const route = routeTo(native, bytes, { from: source?.length === bytes.length ? source : undefined })
    if (route === undefined || !route.isInMainTable) return false
    if (route.metric === markMetric)
      return !ownNetworks(native, on).some((each) => samePrefix(each.bytes, bytes, each.prefix))
    return route.prefix < prefix && (route.gateway !== undefined || route.index !== on.index)
  })
}

/** What decides whether `rp_filter` passes the packets that clients send to an IPv4 address. */
export interface ReversePath {
  readonly device: string
  /** `undefined` if the setting cannot be read. */
  readonly filter: "off" | "strict" | "loose" | undefined
  /** The rest is only read if the filter is strict. Left out if policy routing decides. */
  readonly back?: {
    /** The interface of the route to clients in the address's network. */
    readonly neighbours: string
    /** The interface of the default route. */
    readonly others: string
    /** The device has an address in another network, from which clients may come. */
    readonly hasOtherNetwork: boolean
  }
}

/** `undefined` where the filter does not apply: for IPv6, and if packets arrive on another interface. */
export function reversePathOf(
  native: Native,
  on: NetworkInterface,
  { address, prefix }: PrefixedAddress,
): ReversePath | undefined {
  if (address.includes(":") || on.isLoopback || on.isDummy) return undefined
  const device = on.name
  const mode = Math.max(...["all", device].map((name) => interfaceSetting("ipv4", name, "rp_filter")))
  const filter = (["off", "strict", "loose"] as const)[Math.min(mode, 2)]
  if (filter !== "strict" || hasPolicyRouting(native)) return { device, filter }
  const own = addressBytes(address)
  // A neighbour that is an address of this machine, or a broadcast address, has a host route.
  const network = [1, 2, 3, 4, 5, 6, 7]
    .map((bits) => own.map((byte, index) => (index === 3 ? byte ^ bits : byte)))
    .map((neighbour) => routeTo(native, neighbour))
    .find((route) => route !== undefined && route.prefix < 32)
  // The address brings a route for its own network, which ranks behind an existing one of the same length.
  const isPreferred =
    network !== undefined && network.gateway === undefined && (prefix === 32 || network.prefix >= prefix)
  const nameOf = (route: Route | undefined): string =>
    (route === undefined || route.index === 0 ? undefined : findInterface(native, route.index)?.name) ??
    device
  const outside = routeTo(native, anywhere(address))
  return {
    device,
    filter,
    back: {
      neighbours: isPreferred ? nameOf(network) : device,
      others: outside === undefined && isPreferred ? nameOf(network) : nameOf(outside),
      hasOtherNetwork: ownNetworks(native, on).some(
        (each) => each.bytes.length === 4 && !samePrefix(each.bytes, own, each.prefix),
      ),
    },
  }
}

/** Whether the filter drops the packets of all clients: neighbours, and those behind a router. */
export function dropsAllClients({ device, back }: ReversePath): boolean {
  return back !== undefined && back.neighbours !== device && back.others !== device && !back.hasOtherNetwork
}

export function filteredClients(
  native: Native,
  on: NetworkInterface,
  ip: PrefixedAddress,
): Obstacle | undefined {
  const path = reversePathOf(native, on, ip)
  if (path === undefined || !dropsAllClients(path)) return undefined
  return { cause: "rp-filter", detail: `strict rp_filter on ${on.name} drops packets for ${ip.address}` }
}

/** A sysctl of an interface. `NaN` if it cannot be read. */
export function interfaceSetting(family: "ipv4" | "ipv6", device: string, name: string): number {
  const path = `/proc/sys/net/${family}/conf/${device}/${name}`
  // NaN if the interface is gone, or /proc is hidden.
  return readOnce(path, () => Number(readOptional(path)))
}

function ownNetworks(native: Native, on: NetworkInterface) {
  return addressEntries(native).filter(({ index, origin }) => index === on.index && origin !== "agent")
}
