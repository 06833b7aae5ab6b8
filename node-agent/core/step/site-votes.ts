/**
 * The votes of a site, as set by a configuration file (SPEC V13). Files may be edited one node at a time, and
 * nodes with different files could each find their own majority. So a node also keeps the votes of its
 * previous files, until no node can be using them any more. They are in this layer because the record stores
 * them.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { siteLayout, type VoteLayout } from "../../../protocol/configuration/votes.ts"
import type { SiteId } from "../../../protocol/units.ts"
import type { DurableState } from "./durable.ts"

export interface SiteVotes {
  readonly site: SiteId
  /** Whether there is a witness. Nodes tell one witness from another by what they pinned (SPEC W6). */
  readonly witness: boolean
  readonly layout: VoteLayout
}

/** With more files than this, none of them agreed by the site, the node has no quorum. */
const filesMax = 6

/** A site may have lost all its nodes, and then no node has a vote. */
export function votesIn(config: ClusterConfig, site: SiteId): SiteVotes {
  const hasNodes = config.nodes.some((node) => node.site === site)
  const layout = hasNodes ? siteLayout(config, site) : noVotes
  return { site, witness: config.witness !== undefined, layout }
}

/** No set of nodes is a majority. */
const noVotes: VoteLayout = { voters: [], weight: 0, majority: 1 }

/** Votes of previous files that other nodes may still use, from the durable record. */
export function oldVotes(
  config: ClusterConfig,
  site: SiteId,
  durable: DurableState | undefined,
): readonly SiteVotes[] {
  if (hasMoved(config, site, durable)) return []
  const own = votesIn(config, site)
  const previous = (durable?.configuration?.votes ?? []).filter((each) => !isSame(each, own))
  return previous.length < filesMax
    ? previous
    : [...previous.slice(0, filesMax - 1), { ...own, layout: noVotes }]
}

/**
 * Whether the file puts the node in a different site than its record does. A site that was only renamed
 * contains no node that is new to this one.
 */
export function hasMoved(config: ClusterConfig, site: SiteId, durable: DurableState | undefined): boolean {
  const last = durable?.configuration?.votes?.[0]
  if (last === undefined || last.site === site) return false
  const known = last.layout.voters.map(({ node }) => node)
  return config.nodes.some((node) => node.site === site && !known.includes(node.id))
}

/** The mark for a record that gets this configuration. Unknown votes count as changed (SPEC M14.6). */
export function markIfChanged(
  config: ClusterConfig,
  site: SiteId,
  durable: DurableState | undefined,
): Pick<DurableState, "votesChanged"> {
  const stored = durable?.configuration?.votes
  const isKept = stored?.every((each) => isSame(each, votesIn(config, site))) ?? durable?.fresh
  return isKept === true ? {} : { votesChanged: true }
}

export function isSame(a: SiteVotes, b: SiteVotes): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}

/**
 * The layouts that a view with these votes has to satisfy. The witness's vote counts only where all files
 * have a witness and the same site name, because the quorum lease is lent to a name.
 */
export function layoutsIn(all: readonly SiteVotes[]): readonly VoteLayout[] {
  const [first] = all
  const isOneLease = all.every(({ site, witness }) => witness && site === first?.site)
  return all.map(({ layout }) => (isOneLease ? layout : { ...layout, weight: 0 }))
}
