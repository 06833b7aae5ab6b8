/**
 * `quorumbeat invite --replace NODE`: a new machine replaces a lost one. The node keeps its id, votes and
 * addresses, so only its key changes. The new machine has no record, so it votes only after the old machine's
 * votes have expired (SPEC M9, V12).
 */
import { parseUdpAddress } from "../../../protocol/configuration/address.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { bracketed, type NewNode } from "../../host/joining/new-node.ts"
import type { NodeStatus } from "../../status/report/status.ts"

/** Why this node cannot be replaced now; undefined if it can. */
export function refusalOfReplacement(
  name: string,
  { cluster, node, peers, rights }: Pick<NodeStatus, "cluster" | "node" | "peers" | "rights">,
): string | undefined {
  if (name === node.name) return `${name} is this node, and its agent is running`
  const peer = peers.find((each) => each.name === name)
  if (peer === undefined)
    return `cluster ${cluster} has no node ${name} to replace: it has ${peers.map((each) => each.name).join(", ")}`
  if (peer.site !== node.site)
    return peers.some((each) => each.site === peer.site && each.name !== name)
      ? `${name} belongs to site ${peer.site}: run this command on another node of that site`
      : `${name} is the only node of site ${peer.site}: remove the site with quorumbeat config apply FILE --destroyed ${peer.site}, and add it again`
  if (peer.state === "alive") return `${name} is a member of the ring, so its machine is running`
  if (peer.state === "init")
    return `${name} was heard from ${peer.heard_ms} ms ago, so its machine is running`
  if (!rights.voice.held)
    return `site ${node.site} has no quorum, so it cannot change its nodes: start its other nodes, or bring the witness back`
  return undefined
}

/** Why the machine that asks to join cannot be this node. */
export function refusalOfMachine(
  { name, site, links, wan }: NewNode,
  replaced: string,
  { nodes }: ClusterConfig,
): string | undefined {
  const old = nodes.find((each) => each.name === replaced)
  if (old === undefined) return `the cluster has no node ${replaced} any more`
  if (name !== old.name || site !== old.site)
    return `this invitation is for node ${old.name} of site ${old.site}: repeat the command with --node ${old.name}`
  const own = [...old.links, old.wan].flatMap((address) => address?.host ?? [])
  const hostOf = (text: string) => parseUdpAddress(bracketed(text), defaults.firstLinkPort)?.host ?? text
  const other = [...links, ...(wan === undefined ? [] : [wan])]
    .map(hostOf)
    .find((host) => !own.includes(host))
  if (other === undefined) return undefined
  return (
    `${old.name} has the address ${own.join(" and ")}, not ${other}: configure it on this machine and ` +
    `repeat the command with --link ${own[0]}`
  )
}
