/**
 * Determines the link on which a datagram arrives. Two nodes may have different addresses for a link while a
 * live change is under way (SPEC LC9). Sender and receiver each use their own configuration.
 */
import { formatUdpAddress } from "../../protocol/configuration/address.ts"
import { linksBetween } from "../../protocol/configuration/change/paths.ts"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../protocol/units.ts"
import type { LinkId } from "../core/step/events.ts"

export interface Journey {
  readonly from: NodeId
  readonly to: NodeId
  readonly link: LinkId
  /** The sender's configuration at the time of sending. */
  readonly by: ClusterConfig | undefined
}

/** Undefined if the receiver does not listen at the address, or knows no peer at the sender's address. */
export function arrivalLink(
  { from, to, link, by }: Journey,
  config: ClusterConfig | undefined,
): LinkId | undefined {
  if (by === undefined || config === undefined || by.checksum === config.checksum) return link
  if (link === "wan") return hostsOf(by, from, to) === hostsOf(config, from, to) ? link : undefined
  const path = pathsIn(by, from, to)[link]
  const paths = pathsIn(config, from, to)
  const index = path === paths[link] ? link : paths.indexOf(path ?? "")
  return index < 0 ? undefined : index
}

function pathsIn({ nodes }: ClusterConfig, from: NodeId, to: NodeId): readonly (string | undefined)[] {
  const [a, b] = [from, to].map((id) => nodes.find((node) => node.id === id))
  return a === undefined || b === undefined ? [] : linksBetween(a, b)
}

/** Routers may translate the port of the sender. */
function hostsOf({ nodes }: ClusterConfig, from: NodeId, to: NodeId): string {
  const [a, b] = [from, to].map((id) => nodes.find((node) => node.id === id)?.wan)
  return a === undefined || b === undefined ? "" : `${a.host} ${formatUdpAddress(b)}`
}
