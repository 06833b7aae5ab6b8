/**
 * Splits a change to several nodes or sites into consecutive changes (SPEC LC1). If the number of nodes
 * changes, tie-breakers are removed first and restored last, or the votes would change too much in one step
 * (SPEC LC3). The intermediate files reuse the operator's tables, so comments are preserved.
 */
import { canonicalJson } from "../../../protocol/canonical.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { hasScopes } from "../../../protocol/configuration/scope.ts"
import type { SiteId } from "../../../protocol/units.ts"
import { withoutNodes, withoutTieBreakers, withTableOf } from "./text/cluster-text.ts"

/** The files between `previous` and `text`, which is the file of `next`. Some may change nothing. */
export function filesOneByOne(
  active: ClusterConfig,
  next: ClusterConfig,
  {
    previous,
    text,
    own,
  }: { readonly previous: string; readonly text: string; readonly own: SiteId | undefined },
): readonly string[] {
  const added = next.nodes.filter(({ id }) => !isIn(active, id))
  const removed = active.nodes.filter(
    ({ id, site }) => !isIn(next, id) && next.sites.some(({ name }) => name === site),
  )
  const sites = changedSites(active, next).sort((a, b) => Number(b === own) - Number(a === own))
  const files: string[] = []
  let file = previous
  if (sites.length > 1)
    for (const site of sites) {
      file = withTableOf(file, text, "site", site)
      for (const { id, name } of next.nodes.filter((node) => node.site === site))
        if (isIn(active, id)) file = withTableOf(file, text, "node", name)
      files.push(file)
    }
  for (const { name, site } of added) {
    if (!active.sites.some((each) => each.name === site)) file = withTableOf(file, text, "site", site)
    file = withTableOf(file, text, "node", name)
    files.push(file)
  }
  // The target file itself removes the last node.
  for (let gone = 1; gone < removed.length; gone++)
    files.push(removed.slice(gone).reduce((all, { name }) => withTableOf(all, previous, "node", name), text))
  return withoutTies(active, next, [...added, ...removed], { previous, files, text })
}

/**
 * For new nodes whose resources only the target file has (SPEC C23). Each file is the target without the
 * nodes that are still to come.
 */
export function filesFromTarget(
  active: ClusterConfig,
  next: ClusterConfig,
  { previous, text }: { readonly previous: string; readonly text: string },
): readonly string[] {
  const added = next.nodes.filter(({ id }) => !isIn(active, id))
  if (!next.services.some(hasScopes)) return []
  const names = added.map(({ name }) => name)
  const files = names.slice(1).map((_, index) => withoutNodes(text, names.slice(index + 1)))
  return withoutTies(active, next, added, { previous, files, text })
}

function isIn({ nodes }: ClusterConfig, id: number): boolean {
  return nodes.some((node) => node.id === id)
}

function withoutTies(
  active: ClusterConfig,
  next: ClusterConfig,
  changing: ClusterConfig["nodes"],
  {
    previous,
    files,
    text,
  }: { readonly previous: string; readonly files: readonly string[]; readonly text: string },
): readonly string[] {
  const counted = changing.map(({ site }) => site)
  const hasTies = [active, next].some((each) =>
    each.sites.some(({ name, tieBreaker }) => tieBreaker !== undefined && counted.includes(name)),
  )
  return hasTies ? [previous, ...files, text].map((each) => withoutTieBreakers(each, counted)) : files
}

/** Sites whose votes or links differ, apart from added and removed nodes. */
function changedSites(active: ClusterConfig, next: ClusterConfig): SiteId[] {
  const described = ({ sites, nodes }: ClusterConfig, other: ClusterConfig, site: SiteId): string => {
    const { policy, tieBreaker } = sites.find(({ name }) => name === site) ?? {}
    const staying = nodes.filter((node) => node.site === site && other.nodes.some(({ id }) => id === node.id))
    const votes = staying.map(({ id, votes, links }) => ({ id, votes, links }))
    return canonicalJson([policy ?? null, tieBreaker ?? null, ...votes])
  }
  const staying = active.sites.filter(({ name }) => next.sites.some((site) => site.name === name))
  return staying
    .map(({ name }) => name)
    .filter((site) => described(active, next, site) !== described(next, active, site))
}
