/**
 * The paths between the nodes of a site (SPEC LC9). A path is the address of one node and that of another on
 * the same link. It stays the same path when its link is renumbered.
 */
import type { SiteId } from "../../units.ts"
import { formatUdpAddress } from "../address.ts"
import type { ClusterConfig, NodeConfig } from "../cluster.ts"
import { formatLink, formatSpareLink, linksOf, sharedSpares } from "../spare-links.ts"

/** All links between two nodes of a site, by number. Undefined where one of the two has no spare link. */
export function linksBetween(a: NodeConfig, b: NodeConfig): readonly (string | undefined)[] {
  if (a.spares === undefined || b.spares === undefined) return pathsBetween(a, b)
  const spares = sharedSpares(a, b).map((spare, index) => {
    const other = b.spares?.[index]
    return spare && other && `${formatSpareLink(spare)} ${formatSpareLink(other)}`
  })
  return [...pathsBetween(a, b), ...spares]
}

/** The paths between two nodes of a site over networks, by link. */
function pathsBetween(a: NodeConfig, b: NodeConfig): readonly string[] {
  return a.links.slice(0, b.links.length).map((own, link) => {
    const other = b.links[link]
    return other === undefined ? "" : `${formatUdpAddress(own)} ${formatUdpAddress(other)}`
  })
}

/** Two nodes that stay in a site, with their paths before and after a change. */
interface Pair {
  readonly nodes: readonly [NodeConfig, NodeConfig]
  readonly before: readonly (string | undefined)[]
  readonly after: readonly (string | undefined)[]
}

export function changesLinks(node: NodeConfig, next: NodeConfig | undefined): boolean {
  const text = (each: NodeConfig) => linksOf(each).map(formatLink).join("\n")
  return next !== undefined && text(node) !== text(next)
}

/** Only pairs in which a node's links change, because a site may have 435 pairs with eight links each. */
function pairsOf(
  from: ClusterConfig,
  to: ClusterConfig,
  site: SiteId,
  between: typeof linksBetween = pathsBetween,
): readonly Pair[] {
  const staying = from.nodes.flatMap((node) => {
    const next = to.nodes.find(({ id }) => id === node.id)
    if (node.site !== site || next?.site !== site) return []
    return [{ node, next, isChanged: changesLinks(node, next) }]
  })
  return staying.flatMap((a, index) =>
    staying
      .slice(index + 1)
      .filter((b) => a.isChanged || b.isChanged)
      .map((b) => ({
        nodes: [a.node, b.node] as const,
        before: between(a.node, b.node),
        after: between(a.next, b.next),
      })),
  )
}

/** Pairs of nodes that would lose all their existing paths. */
export function severedPairs(
  from: ClusterConfig,
  to: ClusterConfig,
  site: SiteId,
): readonly (readonly [NodeConfig, NodeConfig])[] {
  return pairsOf(from, to, site)
    .filter(({ before, after }) => !before.some((path) => after.includes(path)))
    .map(({ nodes }) => nodes)
}

/** Whether a pair of nodes loses an existing network path. */
export function losesPaths(from: ClusterConfig, to: ClusterConfig, site: SiteId): boolean {
  return pairsOf(from, to, site).some(({ before, after }) => before.some((path) => !after.includes(path)))
}

/** Whether a pair of nodes loses any existing link, including serial lines and disks. */
export function losesLinks(from: ClusterConfig, to: ClusterConfig, site: SiteId): boolean {
  return pairsOf(from, to, site, linksBetween).some(({ before, after }) =>
    before.some((link) => link !== undefined && !after.includes(link)),
  )
}
