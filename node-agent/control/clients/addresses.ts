/** Where clients find a service, according to the configuration. Pure. */
import { isWildcard, zoned } from "../../../protocol/configuration/address.ts"
import { virtualIpsOf } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig, NodeConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { addressesOf } from "../../../protocol/configuration/node-addresses.ts"
import { serviceOn } from "../../../protocol/configuration/scope.ts"
import type { DnsResource } from "../../resources/dns/description.ts"
import { kinds } from "../../resources/kinds.ts"

export interface Entrances {
  /** The addresses on the owner: its virtual IPs, or else the node's own. */
  readonly local: readonly string[]
  readonly isVirtual: boolean
  /** Also those that only a name has, for example in front of a NAT. */
  readonly addresses: readonly string[]
  /** `ttl` is in seconds. */
  readonly names: readonly {
    readonly record: string
    readonly ttl: number
    readonly addresses: readonly string[]
  }[]
}

export function namesOf({ pointers = [] }: ServiceConfig): readonly DnsResource[] {
  return pointers.filter((pointer): pointer is DnsResource => "record" in pointer)
}

export function entrancesOn(service: ServiceConfig, node: NodeConfig): Entrances {
  const there = serviceOn(service, [node])
  const virtual = virtualIpsOf(there, kinds).map(zoned)
  const names = namesOf(there).map(({ record, ttl, addresses }) => ({
    record,
    ttl,
    addresses: addresses ?? virtual,
  }))
  const local =
    virtual.length > 0 ? virtual : addressesOf([node]).filter((host) => !isWildcard({ host, port: 0 }))
  return {
    local,
    isVirtual: virtual.length > 0,
    addresses: [...new Set([...local, ...names.flatMap(({ addresses }) => addresses)])],
    names,
  }
}

/** For each node of the service. Empty if there is no such service. */
export function allEntrances({ services, nodes }: ClusterConfig, name: string): readonly Entrances[] {
  const service = services.find((each) => each.name === name)
  return nodes.flatMap((node) => (service?.nodes.includes(node.id) ? [entrancesOn(service, node)] : []))
}
