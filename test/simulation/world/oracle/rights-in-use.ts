/**
 * The rights that a node uses, as intervals in true time. An overlap means that two nodes would use the
 * same right.
 */

import { quorumUntil } from "../../../../node-agent/core/quorum/rights.ts"
import type { NodeState } from "../../../../node-agent/core/state.ts"
import { needsTicket, ticketUntil } from "../../../../node-agent/core/ticket/votes.ts"
import { type Host, trueTime } from "../../../../node-agent/simulation/machine.ts"
import { type RingId, ringKey, sameRing } from "../../../../protocol/units.ts"

export interface Right {
  /** `voice:<site>` or `ticket:<name>`. */
  readonly name: string
  readonly from: number
  readonly until: number
  /** The user of the right: the membership of a ring for its site, or a site for a ticket. */
  readonly by: RingId | string
}

/**
 * The rights that the node uses if no other event comes. `quorumLeaseName`: name of the quorum lease of its
 * site.
 */
export function rightsOf(
  host: Host,
  node: NodeState,
  quorumLeaseName: string,
  now: number,
): readonly Right[] {
  const rights: Right[] = []
  const voice = quorumUntil(node)
  if (voice === undefined || node.view === undefined) return rights
  const from = Math.max(now, trueTime(host, node.view.activateAt))
  const until = trueTime(host, voice)
  if (until <= from) return rights
  rights.push({ name: quorumLeaseName, from, until, by: node.view.ring })
  for (const state of node.tickets.values()) {
    const mandate = needsTicket(node, state.ticket) ? ticketUntil(node, state) : undefined
    if (mandate === undefined) continue
    rights.push({
      name: `ticket:${state.ticket}`,
      from,
      until: Math.min(until, trueTime(host, mandate)),
      by: host.site,
    })
  }
  return rights
}

export function isOneHolder({ by: a }: Right, { by: b }: Right): boolean {
  return typeof a === "string" || typeof b === "string" ? a === b : sameRing(a, b)
}

export function holderOf({ by }: Right): string {
  return typeof by === "string" ? by : `ring ${ringKey(by)}`
}
