/** The addresses on which a server must listen, and the value of `listen_addresses` for them. Pure. */

import { isIPv6, SocketAddress } from "node:net"
import { isLinkLocal } from "../../../../protocol/configuration/address.ts"
import type { NodeConfig, ResourceConfig } from "../../../../protocol/configuration/cluster.ts"
import { gatedOf } from "../../../../protocol/configuration/kind.ts"
import { kinds } from "../../kinds.ts"
import type { Needs } from "../settings.ts"

/** `nodes` run the service, and `resources` are those that it has on `self`. */
export function needsOf(
  self: NodeConfig | undefined,
  nodes: readonly NodeConfig[],
  resources: readonly ResourceConfig[],
): Needs {
  const hasOtherSites = nodes.some(({ site }) => site !== self?.site)
  const own = [...(self?.links ?? []), hasOtherSites ? (self?.wanBind ?? self?.wan) : undefined]
  const virtualIps = gatedOf({ resources }, kinds).flatMap((each) =>
    "virtualIp" in each && !isLinkLocal(each.virtualIp.address) ? [each.virtualIp.address] : [],
  )
  return {
    addresses: [...new Set([...own.flatMap((address) => address?.host ?? []), ...virtualIps])],
    unused: self?.links.slice(1).map(({ host }) => host) ?? [],
    standbys: Math.max(nodes.length - 1, 0),
  }
}

export function entriesOf(listenAddresses: string): readonly string[] {
  return listenAddresses
    .split(",")
    .map((entry) => entry.trim().replaceAll('"', ""))
    .filter((entry) => entry !== "")
}

/** The addresses that this value of `listen_addresses` leaves out. Host names are not resolved. */
export function unheard(listenAddresses: string, addresses: readonly string[]): readonly string[] {
  const entries = entriesOf(listenAddresses).map(canonical)
  return addresses.filter(
    (address) => !["*", wildcardOf(address), canonical(address)].some((each) => entries.includes(each)),
  )
}

/** Adds the missing addresses. Returns the value unchanged if none is missing. */
export function withAddresses(listenAddresses: string, addresses: readonly string[]): string {
  const missing = unheard(listenAddresses, addresses)
  if (missing.length === 0) return listenAddresses
  // A wildcard cannot be bound after another address of its family.
  const wildcards = missing.filter((address) => address === wildcardOf(address))
  return [...wildcards, ...entriesOf(listenAddresses), ...unheard(wildcards.join(), missing)].join(",")
}

function wildcardOf(address: string): string {
  return isIPv6(address) ? "::" : "0.0.0.0"
}

function canonical(entry: string): string {
  return isIPv6(entry) ? new SocketAddress({ address: entry, family: "ipv6" }).address : entry
}
