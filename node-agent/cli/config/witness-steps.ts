/**
 * Removes the witness from a cluster of several sites (SPEC LC14). The witness can go only when it has a vote
 * at no site, and each site changes its own votes. So each site with an even number of votes first gets one
 * more vote, in a version that one of its own nodes orders.
 */
import { exchangesWitness } from "../../../protocol/configuration/change/change.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { siteLayout } from "../../../protocol/configuration/votes.ts"
import type { SiteId } from "../../../protocol/units.ts"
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
