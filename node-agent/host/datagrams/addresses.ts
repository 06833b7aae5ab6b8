/** Addresses of the configured nodes: where to send, and from where to accept datagrams (SPEC LN9). */
import { unzoned } from "../../../protocol/configuration/address.ts"
import type { ClusterConfig, UdpAddress } from "../../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../../protocol/units.ts"
import type { LinkId } from "../../core/step/events.ts"

/** The address of each node on each link, by `destinationKey`. */
export function destinationsOf(config: ClusterConfig): ReadonlyMap<string, UdpAddress> {
  const addresses = new Map<string, UdpAddress>()
  for (const node of config.nodes) {
    node.links.forEach((address, index) => {
      addresses.set(destinationKey(node.id, index), address)
    })
    if (node.wan !== undefined) addresses.set(destinationKey(node.id, "wan"), node.wan)
  }
  return addresses
}

export function destinationKey(node: NodeId, link: LinkId): string {
  return `${node}/${link}`
}

/**
 * The addresses from which peers send on a link, by `sourceKey`. Between sites a router may translate ports,
 * so only the host is compared, and several nodes may share one host.
 */
export function sourcesOf(
  config: ClusterConfig,
  self: NodeId,
  link: LinkId,
): ReadonlyMap<string, UdpAddress> {
  const site = config.nodes.find((node) => node.id === self)?.site
  const sources = new Map<string, UdpAddress>()
  for (const node of config.nodes) {
    if (node.id === self || (node.site === site) !== (link !== "wan")) continue
    const source = link === "wan" ? node.wan : node.links[link]
    if (source !== undefined) sources.set(sourceKey(link, source.host, source.port), source)
  }
  return sources
}

export function sourceKey(link: LinkId, host: string, port: number): string {
  const address = unzoned(host).address
  return link === "wan" ? address : `${address} ${port}`
}
