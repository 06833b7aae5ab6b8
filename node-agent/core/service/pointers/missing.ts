/** The nodes to which the configuration leads no client, although it does so for others (SPEC PT10). Pure. */
import { virtualIpsOf } from "../../../../protocol/configuration/checks/reserved-addresses.ts"
import type {
  ClusterConfig,
  NodeConfig,
  ResourceConfig,
  ServiceConfig,
} from "../../../../protocol/configuration/cluster.ts"
import { type Kinds, kindIn } from "../../../../protocol/configuration/kind.ts"
import { addressesOf } from "../../../../protocol/configuration/node-addresses.ts"
import { appliesTo, serviceOn } from "../../../../protocol/configuration/scope.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import type { PointerFault } from "../../step/pointer.ts"

type Faults = ReadonlyMap<NodeId, PointerFault>

const none: Faults = new Map()

/** A cache, because every placement needs this for each member. */
const known = new WeakMap<ServiceConfig, Faults>()

export function missingPointers(config: ClusterConfig, kinds: Kinds, service: ServiceConfig): Faults {
  if (service.pointers === undefined) return none
  const faults = known.get(service) ?? findMissing(config, kinds, service)
  known.set(service, faults)
  return faults
}

/**
 * Pointers with the same identity, such as a DNS name, stand in for each other, and so do all that have none.
 * A node lacks a pointer only if another node has all of its own and more, so each site may have its own
 * name.
 */
function findMissing(config: ClusterConfig, kinds: Kinds, service: ServiceConfig): Faults {
  const { pointers = [] } = service
  const nodes = config.nodes.filter(({ id }) => service.nodes.includes(id))
  const identityOf = (pointer: ResourceConfig) => kindIn(kinds, pointer).identities(pointer)[0]?.value
  const addressesOn = (some: readonly NodeConfig[]) => [
    ...addressesOf(some),
    ...virtualIpsOf(serviceOn(service, some), kinds).map(({ address }) => address),
  ]
  const inCluster = addressesOn(nodes)
  // An address that the file does not know, for example that of a NAT, may lead anywhere.
  const leadsTo = (pointer: ResourceConfig, node: NodeConfig) =>
    appliesTo(pointer, node) &&
    (kindIn(kinds, pointer)
      .fixedAddresses?.(pointer)
      ?.some((address) => !inCluster.includes(address) || addressesOn([node]).includes(address)) ??
      true)
  // A program for whole sites, such as a cloud provider's, may have no counterpart at another site.
  const needed = pointers.filter(
    (pointer) => identityOf(pointer) !== undefined || pointer.sites === undefined,
  )
  const ways = nodes.map((node) => ({
    node,
    identities: pointers.filter((pointer) => leadsTo(pointer, node)).map(identityOf),
  }))
  const faults = new Map<NodeId, PointerFault>()
  for (const { node, identities } of ways) {
    const richer = ways.filter((other) => identities.every((identity) => other.identities.includes(identity)))
    const lacking = needed.find(
      (pointer) =>
        !identities.includes(identityOf(pointer)) && richer.some((other) => leadsTo(pointer, other.node)),
    )
    if (lacking === undefined) continue
    const reason = "the configuration has no such pointer to this node"
    faults.set(node.id, { state: "unable", cause: "missing", pointer: lacking.name, reason })
  }
  return faults
}
