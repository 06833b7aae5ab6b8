/**
 * Removes the witness from a cluster of several sites (SPEC LC14). The witness can go only when it has a vote
 * at no site, and each site changes its own votes. So each site with an even number of votes first gets one
 * more vote, in a version that one of its own nodes orders.
 */

import { exchangesWitness } from "../../../protocol/configuration/change/change.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { siteLayout } from "../../../protocol/configuration/votes.ts"
import type { SiteId } from "../../../protocol/units.ts"
import { failure } from "../../host/output.ts"
import { downNodes } from "../../status/preview/site-model.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { withoutWitness, withVotes } from "./text/cluster-text.ts"

/**
 * Alternative sequences of intermediate files. Empty if the witness stays, or has no vote. The site
 * `own` comes first.
 */
export function filesWithoutWitness(
  active: ClusterConfig,
  next: ClusterConfig,
  previous: string,
  own: SiteId | undefined,
): readonly (readonly string[])[] {
  const goes = active.witness !== undefined && (next.witness === undefined || exchangesWitness(active, next))
  const depending = active.sites
    .map(({ name }) => name)
    .filter((site) => siteLayout(active, site).weight > 0)
    .sort((a, b) => Number(b === own) - Number(a === own))
  if (!goes || active.sites.length === 1 || depending.length === 0) return []
  const files: string[] = []
  for (const site of depending) {
    const breaker = next.sites.find(({ name }) => name === site)?.tieBreaker
    const nodes = active.nodes.filter((node) => node.site === site)
    const chosen = nodes.find(({ id }) => id === breaker) ?? nodes[0]
    if (chosen !== undefined) files.push(withVotes(files.at(-1) ?? previous, chosen, chosen.votes + 1))
  }
  // A next file without a witness may follow directly. Otherwise a version without one comes in between. No
  // site needs a tie-breaker there, because all vote totals are odd.
  const without = withoutWitness(files.at(-1) ?? previous, { ...active, nodes: [] })
  return [files, [...files, without]]
}

/**
 * A witness can be added only while every site has a majority without it. So a replacement would otherwise
 * stop after the removal of the old one.
 */
export function refuseMinorities({ sites, nodes }: ClusterConfig, status: Pick<NodeStatus, "peers">): void {
  const down = downNodes(status)
  const votesOf = (some: typeof nodes): number => some.reduce((sum, { votes }) => sum + votes, 0)
  const missing = sites.flatMap(({ name }) => {
    const all = nodes.filter(({ site }) => site === name)
    const absent = all.filter((node) => down.includes(node.name))
    return 2 * votesOf(absent) < votesOf(all) ? [] : absent.map((node) => node.name)
  })
  if (missing.length > 0)
    throw failure(
      "nothing was changed, because every site needs a majority without the witness to replace it: start " +
        `${missing.join(", ")}, or replace a lost machine with quorumbeat invite --replace NODE`,
    )
}
