/**
 * The effect of a live change on the votes of a site (SPEC LC3). If a set of nodes has a majority under the
 * old configuration, no disjoint set may have one under the new configuration.
 */
import { canonicalJson } from "../../canonical.ts"
import type { NodeId, SiteId } from "../../units.ts"
import type { ClusterConfig } from "../cluster.ts"
import { siteLayout, type VoteLayout } from "../votes.ts"

/** Whether a site's majority or its voters change. */
export function changesVotes(from: ClusterConfig, to: ClusterConfig, site: SiteId): boolean {
  return canonicalJson(layoutOf(from, site) ?? null) !== canonicalJson(layoutOf(to, site) ?? null)
}

/** Undefined for a site that has lost all its nodes. */
export function layoutOf(config: ClusterConfig, site: SiteId): VoteLayout | undefined {
  return config.nodes.some((node) => node.site === site) ? siteLayout(config, site) : undefined
}

export function rivalRefusals(from: ClusterConfig, to: ClusterConfig, site: SiteId): readonly string[] {
  const before = layoutOf(from, site)
  const after = layoutOf(to, site)
  if (before === undefined || after === undefined || !disjointMajorities(before, after)) return []
  return [
    `at ${site} two sets of nodes that share no node could both have a majority, one under the old configuration and one under the new: change fewer votes at a time [LC3]`,
  ]
}

/**
 * Whether two disjoint sets exist of which one has a majority by `a` and the other by `b`. For each sum of
 * votes by `a`, `best` has the most votes by `b` among the other nodes.
 */
function disjointMajorities(a: VoteLayout, b: VoteLayout): boolean {
  const nodes = new Set([...a.voters, ...b.voters].map(({ node }) => node))
  const votes = ({ voters }: VoteLayout, id: NodeId) => voters.find(({ node }) => node === id)?.votes ?? 0
  let best = new Map<number, number>([[0, 0]])
  for (const id of nodes) {
    const next = new Map<number, number>()
    const keep = (sum: number, rest: number) => next.set(sum, Math.max(rest, next.get(sum) ?? 0))
    for (const [sum, rest] of best) {
      keep(sum + votes(a, id), rest)
      keep(sum, rest + votes(b, id))
    }
    best = next
  }
  return [...best].some(([sum, rest]) => sum >= a.majority && rest >= b.majority)
}
