/**
 * Decides whether this node is cut off, while another link keeps it in the ring (SPEC CO3, CO4). Placement
 * (`handover.ts`) and replication (`awaited-replica.ts`) both follow this verdict. Pure.
 *
 * Silence does not locate a fault, because neither end of a dead link hears the other. Without the other link
 * the ring would split, and votes and the witness would choose a side. The same signs count here, after two
 * that say more about clients: the carrier and the gateway.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import type { Reach } from "../../step/reach.ts"
import { withFollowers } from "../coordinator/followers.ts"
import type { ServiceState } from "../state.ts"
import type { Comparison, Verdict } from "./state.ts"

export function verdictOn(node: ServiceState, service: ServiceConfig, comparison: Comparison): Verdict {
  const { own, others } = comparison
  const { links, needs, isCertain } = clientLinks(node, service, comparison)
  const owner = node.ordered.services.find((record) => record.service === service.name)?.assignment?.owner
  const wasBetter = node.cutOff?.survey?.verdicts?.get(service.name)?.better ?? []
  const isBetter = ([member, reach]: readonly [NodeId, Reach]): boolean => {
    const leads = links
      .filter((link) => !own.reach.networks[link]?.hears.includes(member))
      .map((link) => rankOf(node, member, reach, link) - rankOf(node, node.self.id, own.reach, link))
    if (leads.length === 0 || leads.some((lead) => lead < 0)) return false
    // The fault was shown to be here, even if the new owner has lost its last neighbour since.
    if (member === owner && wasBetter.includes(member)) return true
    const hasWitnessAlone = reach.witness === true && own.reach.witness === false
    const lacksFirstLink = own.reach.witness !== true && !own.reach.networks[0]?.hears.includes(member)
    const mayLackClients = !isCertain && (hasWitnessAlone || lacksFirstLink)
    const isConcerned = needs === "each" || leads.length === links.length || mayLackClients
    return isConcerned && leads.some((lead) => lead > 0)
  }
  // If no link is known to have the clients, they may come through an interface that has no link at all.
  const isDark =
    needs === "each"
      ? links.every((link) => isDarkOn(node, own.reach, link))
      : !isCertain && own.reach.witness === false && isDarkOn(node, own.reach, 0)
  const silent = links.filter((link) => isSilentOn(node, own.reach, link))
  return {
    better: [...others]
      .filter(isBetter)
      .map(([member]) => member)
      .sort((a, b) => a - b),
    isDark,
    devices: [...new Set(silent.map((link) => own.findings.networks[link]?.device))].join(", "),
  }
}

interface ClientLinks {
  readonly links: readonly number[]
  /** Whether the service needs each of the links, or any one shows that the node is connected. */
  readonly needs: "each" | "any"
  /** Virtual IPs show which way clients come. */
  readonly isCertain: boolean
}

/** The network links whose failure says something about the clients of the service. */
function clientLinks(node: ServiceState, service: ServiceConfig, { own, others }: Comparison): ClientLinks {
  const { networks, addresses } = own.findings
  const group = withFollowers(node, service).map(({ name }) => name)
  const devices = addresses.filter((address) => group.includes(address.service)).map(({ device }) => device)
  const isCertain = devices.length > 0
  const reaches = [own.reach, ...others.values()]
  const hasGateway = (link: number) => reaches.some((reach) => reach.networks[link]?.gateway !== undefined)
  const links = networks.flatMap(({ device }, link) =>
    (isCertain ? devices.includes(device) : hasGateway(link)) ? [link] : [],
  )
  if (links.length === 0) return { links: [...networks.keys()], needs: "any", isCertain }
  return { links, needs: "each", isCertain }
}

function isSilentOn({ view, self }: ServiceState, { networks }: Reach, link: number): boolean {
  return view?.members.some((id) => id !== self.id && !networks[link]?.hears.includes(id)) === true
}

/** Higher is better. Each sign outweighs all later ones. */
function rankOf(node: ServiceState, id: NodeId, reach: Reach, link: number): number {
  const network = reach.networks[link]
  if (network?.hasCarrier !== true) return 0
  if (isConnected(reach, link)) return Number.MAX_SAFE_INTEGER
  const signs = [
    network.gateway === true,
    // A node's own votes say nothing about its port.
    network.hears.length > 0 && hasMajority(node, [id, ...network.hears]),
    reach.witness === true,
    network.hears.length > 0,
  ]
  return signs.reduce((rank, sign) => 2 * rank + Number(sign), 1)
}

/** No member can be better off on this link, so none has to be asked. */
export function isConnected({ networks, witness }: Reach, link: number): boolean {
  return networks[link]?.gateway === true && witness !== false
}

/** The node misses more than a single member, and would have no quorum with this link alone. */
function isDarkOn(node: ServiceState, { networks, witness }: Reach, link: number): boolean {
  const { hasCarrier, gateway, hears = [] } = networks[link] ?? {}
  if (gateway === true || witness === true || hasMajority(node, [node.self.id, ...hears])) return false
  const missesSeveral = hears.length === 0 && (node.view?.members.length ?? 0) > 2
  return missesSeveral || hasCarrier === false || gateway === false || witness === false
}

function hasMajority({ config, view, self }: ServiceState, side: readonly NodeId[]): boolean {
  const tieBreaker = config.sites.find(({ name }) => name === self.site)?.tieBreaker
  let lead = 0
  for (const { id, votes } of config.nodes)
    if (view?.members.includes(id) || side.includes(id))
      lead += (side.includes(id) ? 1 : -1) * (votes + Number(id === tieBreaker))
  return lead > 0
}
