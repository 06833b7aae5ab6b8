/**
 * How a cluster of several sites gives its witness up (SPEC LC14). The witness goes only when it has a vote
 * at no site, and each site changes its own votes. So each site with an even number of votes gets one vote
 * more first, in a version that one of its own nodes orders.
 */
import { exchangesWitness } from "../../../protocol/configuration/change/change.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { siteLayout } from "../../../protocol/configuration/votes.ts"
import type { SiteId } from "../../../protocol/units.ts"
import { withoutWitness, withVotes } from "./text/cluster-text.ts"

/**
 * Ways to the next file, each with the files in between. Empty if the witness stays, or has no vote. The site
 * `own` comes first.
 */
export function filesWithoutWitness(
  active: ClusterConfig,
  next: ClusterConfig,
  former: string,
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
    if (chosen !== undefined) files.push(withVotes(files.at(-1) ?? former, chosen, chosen.votes + 1))
  }
  // A next file without a witness may follow at once. Otherwise a version without one comes in between. No
  // site needs a tie-breaker there, because all numbers of votes are odd.
  const without = withoutWitness(files.at(-1) ?? former, { ...active, nodes: [] })
  return [files, [...files, without]]
}
