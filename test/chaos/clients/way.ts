/** How a client gets to a service. */
import type { Machine } from "../../support/machines/machine.ts"
import type { ProtocolName } from "./protocols.ts"

export interface Way {
  readonly protocol: ProtocolName
  readonly host: string
  /** Where `host` is looked up, if it is a name. Only for `echo`. */
  readonly nameServer?: string
  readonly port: number
  /** Applications go this way. The other ways only show whether a second node would answer. */
  readonly isUsual: boolean
  /** Packets go to this neighbour, as from a client whose ARP cache is stale. Only clients beside it do that. */
  readonly through?: { readonly address: string; readonly location: string }
}

/** A list of hosts, as libpq or a load balancer has it. */
export function atEachNode(protocol: ProtocolName, port: number, nodes: readonly Machine[]): readonly Way[] {
  return nodes.map(({ address }) => ({ protocol, host: address, port, isUsual: true }))
}

export function atVirtualIp(
  protocol: ProtocolName,
  host: string,
  port: number,
  nodes: readonly Machine[],
): readonly Way[] {
  const usual = { protocol, host, port, isUsual: true }
  const stale = nodes.map(({ address, location }) => ({ address, location }))
  return [usual, ...stale.map((through) => ({ ...usual, isUsual: false, through }))]
}
