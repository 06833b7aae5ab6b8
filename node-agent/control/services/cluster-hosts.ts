/** The addresses that a node must keep reaching, whatever routes its services add (SPEC G8.7). */
import { isWildcard, parseAddress } from "../../../protocol/configuration/address.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../../protocol/units.ts"
import type { ClusterHost } from "../../resources/context.ts"

/** `connected` is the address of the last connection to the witness, or to its proxy. */
export function clusterHostsOf(
  { nodes, sites, witness }: ClusterConfig,
  id: NodeId,
  connected: string | undefined,
): readonly ClusterHost[] {
  const self = nodes.find((each) => each.id === id)
  if (self === undefined) return []
  const wan = self.wan === undefined || isWildcard(self.wan) ? undefined : self.wan.host
  const peers = nodes
    .filter((each) => each !== self)
    .flatMap((peer) =>
      peer.site === self.site
        ? peer.links.map(({ host }, index) => ({ name: peer.name, host, from: self.links[index]?.host }))
        : [{ name: peer.name, host: peer.wan?.host, from: wan }],
    )
  const url = sites.find(({ name }) => name === self.site)?.witnessUrl ?? witness?.url
  const named = url === undefined ? [] : [URL.parse(url)?.hostname.replace(/^\[|\]$/g, ""), connected]
  const witnesses = named.map((host) => ({ name: "the witness", host, from: undefined }))
  // Host names and link-local addresses, which no route of a service covers, are left out.
  return [...peers, ...witnesses].flatMap(({ name, host = "", from = "" }) => {
    const address = parseAddress(host)
    return address === undefined ? [] : [{ name, host: address, from: parseAddress(from) }]
  })
}
