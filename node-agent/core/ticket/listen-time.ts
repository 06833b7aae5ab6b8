/** How long a site waits after its start, in case its node was restored from a backup (SPEC LC32.3). */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { type Millis, millis, type SiteId } from "../../../protocol/units.ts"
import { helloSilence } from "../ring/peers.ts"

/** The time until a peer regards a node as silent, the pause until its next hello, and a margin. */
export const helloWait = millis(2 * helloSilence + 1_000)

/**
 * The only node of a site listens for hellos before it acts. It need not wait if it shares every ticket with
 * another site, because no voter gives a ticket to an older configuration (SPEC LC6.7, W14).
 */
export function listenTimeOf({ nodes, tickets }: ClusterConfig, site: SiteId): Millis {
  const isOnlyNode = nodes.filter((node) => node.site === site).length === 1
  const hasOwnTicket = tickets.some(({ sites }) => sites.every((each) => each === site))
  return isOnlyNode && hasOwnTicket ? helloWait : millis(0)
}
