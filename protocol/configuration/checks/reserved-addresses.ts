/**
 * Addresses that cannot be virtual IPs (SPEC C21): node addresses, and network or broadcast addresses.
 * Multicast, loopback and unspecified addresses are rejected by `values.ts`.
 */

import { addressBytes } from "../address.ts"
import type { ClusterConfig, NodeConfig, ServiceConfig, VirtualIp } from "../cluster.ts"
import { gatedOf, type Kinds } from "../kind.ts"
import { serviceOn } from "../scope.ts"
import type { Hazard } from "./hazards.ts"

export function reservedAddressHazards(config: ClusterConfig, kinds: Kinds): readonly Hazard[] {
  const owners = ownersOf(config.nodes)
  return config.services.flatMap((service) =>
    virtualIpsOf(service, kinds).flatMap((ip): readonly Hazard[] => {
      const isAt = (site: string) =>
        virtualIpsAt({ ...config, services: [service] }, site, kinds).some(
          ({ address }) => address === ip.address,
        )
      const use = useByNode(isAt, owners.get(ip.address)) ?? useInNetwork(ip.address, ip)
      if (use === undefined) return []
      const reason = `${ip.address} is ${use}`
      const message = `service ${service.name}: the virtual IP ${reason}; give the service an unused address`
      return [{ message, disables: { kind: "service", name: service.name, reason } }]
    }),
  )
}

export function virtualIpsOf(service: Pick<ServiceConfig, "resources">, kinds: Kinds): readonly VirtualIp[] {
  return gatedOf(service, kinds).flatMap((gated) => ("virtualIp" in gated ? [gated.virtualIp] : []))
}

/** The virtual IPs that may be used at the site. */
export function virtualIpsAt(
  { nodes, services }: ClusterConfig,
  site: string,
  kinds: Kinds,
): readonly VirtualIp[] {
  const there = nodes.filter((node) => node.site === site)
  return services.flatMap((service) => virtualIpsOf(serviceOn(service, there), kinds))
}

/** Whether the configuration assigns the address to one of these nodes, as a link or WAN address. */
export function isAddressOf(nodes: readonly NodeConfig[], address: string): boolean {
  return nodes.some((node) => usesOf(node).some((use) => use.address === address))
}

interface Use {
  readonly address: string
  readonly node: NodeConfig
  readonly key: "link" | "wan" | "wan_bind"
}

function ownersOf(nodes: readonly NodeConfig[]): ReadonlyMap<string, readonly Use[]> {
  const owners = new Map<string, readonly Use[]>()
  for (const use of nodes.flatMap(usesOf)) owners.set(use.address, [...(owners.get(use.address) ?? []), use])
  return owners
}

function usesOf(node: NodeConfig): readonly Use[] {
  const use = (key: Use["key"], host: string | undefined): readonly Use[] =>
    host === undefined ? [] : [{ address: onInterface(host), node, key }]
  return [
    ...node.links.flatMap(({ host }) => use("link", host)),
    ...use("wan", node.wan?.host),
    ...use("wan_bind", node.wanBind?.host),
  ]
}

/** The address as it appears on an interface: without a zone, and an IPv4-mapped one as IPv4. */
function onInterface(host: string): string {
  const [address = host] = host.split("%")
  return isMapped(address) ? addressBytes(address).slice(12).join(".") : address
}

function isMapped(address: string): boolean {
  return /^::ffff:[^:]+:[^:]+$/.test(address)
}

/** Two sites may have the same private network, so only `wan` conflicts where the address is never used. */
function useByNode(isAt: (site: string) => boolean, uses: readonly Use[] = []) {
  const use = uses.find(({ key, node }) => key === "wan" || isAt(node.site))
  return use && `the ${use.key} address of node ${use.node.name}`
}

/**
 * The special role of the address in the network of `member`, if it cannot be a host address. Networks of one
 * or two addresses have only hosts (RFC 3021, RFC 6164), and IPv6 has no broadcast.
 */
export function useInNetwork(
  address: string,
  member: { readonly address: string; readonly prefix: number },
): string | undefined {
  if (isMapped(address)) return "an IPv4-mapped address"
  const bytes = addressBytes(address)
  const network = addressBytes(member.address)
  const { prefix } = member
  if (bytes.length !== network.length || prefix >= 8 * bytes.length - 1) return undefined
  const hostMask = (index: number) => 0xff >> Math.min(8, Math.max(0, prefix - 8 * index))
  if (network.every((byte, index) => bytes[index] === (byte & ~hostMask(index))))
    return `the network address of its /${prefix}`
  const isBroadcast =
    bytes.length === 4 && network.every((byte, index) => bytes[index] === (byte | hostMask(index)))
  return isBroadcast ? `the broadcast address of its /${prefix}` : undefined
}

/** Whether the service has resources other than virtual IPs. */
export function hasPrograms({ resources }: Pick<ServiceConfig, "resources">, kinds: Kinds): boolean {
  return resources.some((resource) => virtualIpsOf({ resources: [resource] }, kinds).length === 0)
}
