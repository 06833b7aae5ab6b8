/** This node's paths that depend on the cluster where it matters, for the status and `doctor` (SPEC W25). */
import { viewStanding } from "../../../protocol/configuration/votes.ts"
import type { Destination } from "../../../protocol/frames/paths.ts"
import { dependencyOf, dependencyText, type Outage } from "../../core/quorum/path-dependencies.ts"
import type { ServiceState } from "../../core/service/state.ts"
import { otherSites } from "./other-sites.ts"

export interface PathRisk {
  readonly to: Destination
  readonly address: string
  /** There is another path, which is untested. */
  readonly has_alternative: boolean
  readonly text: string
}

/** Undefined while the routes have not been read. */
export function pathRisksOf(node: ServiceState): readonly PathRisk[] | undefined {
  if (node.ownPaths === undefined) return undefined
  return [...new Set(node.ownPaths.report.paths.map(({ to }) => to))].flatMap((to) => {
    const found = dependencyOf(node, node.self.id, to, failsWhenNeeded(node, to))
    if (found === undefined) return []
    const { address, hasAlternative } = found
    return [{ to, address, has_alternative: hasAlternative, text: dependencyText(node, found) }]
  })
}

/** A service that gets its rights without the voter is no risk, because it fails over first. */
function failsWhenNeeded(node: ServiceState, to: Destination): Outage {
  const { config, self, view } = node
  const all = config.nodes.filter(({ site }) => site === self.site).map(({ id }) => id)
  const rests = all.filter((id) => id !== self.id).map((lost) => all.filter((id) => id !== lost))
  const needsWitness =
    view?.standing.kind === "needs-witness" ||
    rests.some((rest) => viewStanding(config, self.site, rest).kind === "needs-witness")
  return (provider) => {
    const voters = provider.kind === "service" ? otherSites(node, provider.service) : []
    if (to !== "witness" && to !== "name-servers")
      return provider.kind === "node" || voters.some((site) => to === `site ${site}`)
    return needsWitness || voters.length > 0 || (provider.kind === "node" && provider.node.site !== self.site)
  }
}
