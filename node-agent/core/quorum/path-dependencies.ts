/**
 * Finds out whether a failure that makes a member need the vote of the witness or of another site would also
 * cut its network path to that voter (SPEC W25).
 *
 * For example, a node may reach the witness through a gateway that is a virtual IP of this cluster, or an
 * address of its peer. When the peer dies, the node needs the witness's vote and has just lost the path to
 * it. Members report their routes. Each has up to three addresses: the gateway, the source, and the server
 * (the witness, its proxy or a name server). This file looks for the service or node that has such an
 * address, and calls it the *provider*.
 *
 * The result goes only into the status and the forecast of failures. No right depends on it, so a mistake
 * gives a false or a missing warning.
 */
import { zoned } from "../../../protocol/configuration/address.ts"
import { virtualIpsOf } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { NodeConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { addressesOf } from "../../../protocol/configuration/node-addresses.ts"
import { serviceOn } from "../../../protocol/configuration/scope.ts"
import type { Destination, Path } from "../../../protocol/frames/paths.ts"
import type { NodeId, SiteId } from "../../../protocol/units.ts"
import { pathReportOf } from "../link/path-reports.ts"
import { nameOf } from "../step/step.ts"
import type { QuorumState } from "./state.ts"

export type Provider =
  | { readonly kind: "service"; readonly service: ServiceConfig }
  | { readonly kind: "node"; readonly node: NodeConfig }

/** Whether a failure takes the provider away for as long as the vote is needed. */
export type Outage = (provider: Provider) => boolean

const roles = ["gateway", "source", "server"] as const

export interface Dependency {
  readonly member: NodeId
  readonly to: Destination
  readonly role: (typeof roles)[number]
  readonly address: string
  readonly provider: Provider
  /** The outage leaves another path, which is not in use and therefore untested. */
  readonly hasAlternative: boolean
}

/** Why the outage would cut the path that the member uses. Undefined if it would not. */
export function dependencyOf(
  node: QuorumState,
  member: NodeId,
  to: Destination,
  outage: Outage,
): Dependency | undefined {
  const cutOf = (path: Path) =>
    roles.flatMap((role) => {
      const address = path[role]
      if (address === undefined) return []
      const provider = providerOf(node, member, role, address)
      return provider !== undefined && outage(provider) ? [{ role, address, provider }] : []
    })[0]
  const paths = pathReportOf(node, member)?.paths ?? []
  // A report lists the path in use first.
  const [inUse, ...others] = paths.filter((path) => path.to === to).map(cutOf)
  return inUse && { member, to, ...inUse, hasAlternative: others.includes(undefined) }
}

/** Sites may use the same private addresses, so only a server is looked for at other sites. */
function providerOf(
  node: QuorumState,
  member: NodeId,
  role: Dependency["role"],
  address: string,
): Provider | undefined {
  const { config, self, kinds } = node
  const nodes = config.nodes.filter(({ site }) => site === self.site || role === "server")
  const service = config.services.find((candidate) => {
    const hosts = nodes.filter(({ id }) => candidate.nodes.includes(id))
    return (
      hosts.length > 0 && virtualIpsOf(serviceOn(candidate, hosts), kinds).some((ip) => zoned(ip) === address)
    )
  })
  if (service !== undefined) return { kind: "service", service }
  // Behind NAT, `wan` is an address of the site's router and `wanBind` the node's own, so at this site only
  // the latter counts. A node of another site is known only by its `wan` address.
  const addressesAt = (peer: NodeConfig) =>
    peer.site === self.site
      ? [
          ...addressesOf([{ ...peer, wan: peer.wanBind ?? peer.wan }]),
          ...(pathReportOf(node, peer.id)?.addresses ?? []),
        ]
      : [peer.wan?.host]
  const other = nodes.find((each) => each.id !== member && addressesAt(each).includes(address))
  return other && { kind: "node", node: other }
}

/**
 * The loss of these sites. It takes away their nodes, and each service that may be running there: one that is
 * configured for a node of theirs and is not assigned to a member here.
 */
export function outageOfSites(node: QuorumState, sites: readonly SiteId[]): Outage {
  return (provider) =>
    provider.kind === "node"
      ? sites.includes(provider.node.site)
      : !isAssignedHere(node, provider.service) &&
        node.config.nodes.some(({ id, site }) => sites.includes(site) && provider.service.nodes.includes(id))
}

export function isAssignedHere({ ordered, view }: QuorumState, { name }: ServiceConfig): boolean {
  const owner = ordered.services.find(({ service }) => service === name)?.assignment?.owner
  return owner !== undefined && view?.members.includes(owner) === true
}

export function dependencyText(
  node: QuorumState,
  { member, to, role, address, provider }: Dependency,
): string {
  const way = { gateway: "through the gateway", source: "from", server: "at" }[role]
  const witness = role === "server" ? "the witness or its proxy" : "the witness"
  const goal = to === "witness" ? witness : to === "name-servers" ? "its name server" : to
  const owner =
    provider.kind === "node"
      ? `an address of ${provider.node.name}`
      : `a virtual IP of service ${provider.service.name}`
  return `${nameOf(node, member)} reaches ${goal} ${way} ${address}, ${owner}`
}
