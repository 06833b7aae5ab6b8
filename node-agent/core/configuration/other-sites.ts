/**
 * Configurations that the ring of another site has made active. If one changes the votes of this site, and no
 * witness orders the changes of all sites, the ring of this site orders it as well (SPEC LC6). So two parts
 * of this site never count votes by different configurations.
 */
import { canonicalJson } from "../../../protocol/canonical.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { siteLayout, standingIn, type ViewStanding } from "../../../protocol/configuration/votes.ts"
import type { SiteId, Ticket } from "../../../protocol/units.ts"
import { hasQuorum, layoutsOf, stricter, votersAmong } from "../quorum/rights.ts"
import type { View } from "../quorum/state.ts"
import { beginAct } from "../quorum/view.ts"
import { piecesOf } from "../replicated/messages.ts"
import { markOf } from "../ring/marks.ts"
import { order } from "../ring/token.ts"
import type { CommandResult } from "../step/effects.ts"
import { refused } from "../step/effects.ts"
import { siteWithOutdatedSet } from "../ticket/set-voters.ts"
import { holdsTicket } from "../ticket/votes.ts"
import { needsWitness, witnessVotes } from "../ticket/waking.ts"
import type { ChangeState, ChangeStep, Prepared } from "./state.ts"

/** Whether only the ring of this site can make the configuration active here. */
export function needsOwnRing(node: ChangeState, next: ClusterConfig): boolean {
  const { config, self } = node
  const layout = (each: ClusterConfig): string => canonicalJson({ ...siteLayout(each, self.site) })
  if (config.witness !== undefined) return false
  return !next.nodes.some(({ site }) => site === self.site) || layout(next) !== layout(config)
}

/** Proposes the configuration to the ring, if its members have quorum by it as well. */
export function orderHere(step: ChangeStep, next: ClusterConfig, document: string): void {
  const { node, now } = step
  const { view, configuration } = node
  if (view === undefined || !hasQuorum(node, now)) return
  if (configuration.prepared !== undefined || view.joint !== undefined) return
  if (stricter(view.standing, standingBy(next, node, view)).kind !== view.standing.kind) return
  if (!beginAct(node, "propose")) return
  for (const piece of piecesOf("configure", document)) order(step, piece)
}

/** The quorum standing of the view's members under another configuration. */
export function standingBy(config: ClusterConfig, node: ChangeState, view: View): ViewStanding {
  const { site } = node.self
  if (!config.nodes.some((each) => each.site === site)) return { kind: "minority" }
  const layout = siteLayout(config, site)
  return standingIn(layout, votersAmong([...layoutsOf(node, view), layout], view.members, view.recordLost))
}

/** The site that first ordered the change has already verified its preconditions. */
export function isActiveElsewhere({ peers }: ChangeState, { config }: Prepared): boolean {
  return [...peers.values()].some(
    ({ sameSite, configuration: mark }) =>
      !sameSite &&
      mark?.confirmed === true &&
      mark.version === config.version &&
      config.checksum.startsWith(mark.checksum),
  )
}

/**
 * Returns a site that is not known to have the configuration of this node. Undefined if all sites have it,
 * apart from those that are destroyed.
 */
export function siteWithout(node: ChangeState, destroyed: readonly SiteId[] = []): SiteId | undefined {
  const others = node.config.sites.filter(({ name }) => name !== node.self.site && !destroyed.includes(name))
  return others.find(({ name }) => !hasConfiguration(node, name))?.name
}

/** Whether no membership of the site can act under an earlier configuration than this node's (SPEC S27). */
export function hasConfiguration(node: ChangeState, name: SiteId): boolean {
  if (name === node.self.site) return node.configuration.isAgreed
  const site = node.sites.get(name)
  return site?.silent === false && site.agreedOn === markOf(node).checksum
}

/**
 * A site that uses an earlier configuration could still act for a ticket or a witness that this change
 * replaces (SPEC LC18).
 */
export function refusalOfSites(
  step: Pick<ChangeStep, "node" | "now">,
  next: ClusterConfig,
  { needsAllSites, destroyed }: { readonly needsAllSites: boolean; readonly destroyed: readonly SiteId[] },
): CommandResult | undefined {
  const { node } = step
  if (!needsAllSites) return undefined
  const behind = node.configuration.isAgreed ? siteWithout(node, destroyed) : node.self.site
  if (behind !== undefined)
    return refused(
      "site-behind",
      `no majority of site ${behind} is known to have the active configuration: start its nodes, and check the link to it. If all its machines are destroyed, add --destroyed ${behind}`,
    )
  const outdated = siteWithOutdatedSet(node, destroyed)
  if (outdated !== undefined)
    return refused(
      "site-behind",
      `site ${outdated} has not stored the newest in-sync sets yet: check its disks, and the link to it`,
    )
  const stuck = node.config.witness === undefined ? siteInMinority(node, next, destroyed) : undefined
  if (stuck !== undefined)
    return refused(
      "no-quorum-after",
      `the nodes running at site ${stuck} would have no majority under the new configuration: start the others first`,
    )
  const ticket = next.witness === undefined ? ticketOfWitness(step, next, destroyed) : undefined
  if (ticket === undefined) return undefined
  return refused(
    "witness-needed",
    `a site holds ticket ${ticket} only with the witness's vote: wait for the other sites`,
  )
}

/** A site that could not order the change for itself, and would lose its tickets (SPEC LC14). */
function siteInMinority(
  { sites }: ChangeState,
  next: ClusterConfig,
  destroyed: readonly SiteId[],
): SiteId | undefined {
  const staying = [...sites.values()].filter(
    ({ site }) => next.nodes.some((node) => node.site === site) && !destroyed.includes(site),
  )
  return staying.find(
    ({ site, members = [] }) => standingIn(siteLayout(next, site), members).kind !== "majority-alone",
  )?.site
}

/** A ticket of several sites that none of them would hold without the witness (SPEC LC14). */
function ticketOfWitness(
  { node, now }: Pick<ChangeStep, "node" | "now">,
  { tickets }: ClusterConfig,
  destroyed: readonly SiteId[],
): Ticket | undefined {
  const voted = [...node.tickets.values()].filter(({ ticket }) =>
    tickets.some(({ name, sites }) => name === ticket && sites.length > 1),
  )
  const own = voted.find(
    (state) => witnessVotes(node, state) && holdsTicket(node, state, now) && needsWitness(node, state, now),
  )
  const others = [...node.sites.values()].filter(({ site }) => !destroyed.includes(site))
  return own?.ticket ?? others.flatMap(({ woken }) => woken)[0]
}

/** Without a witness, only one side of a partition may order the next version (SPEC LC6.10). */
export function refusalOfPartition(
  node: ChangeState,
  destroyed: readonly SiteId[],
): CommandResult | undefined {
  if (node.config.witness !== undefined) return undefined
  const shared = node.config.tickets.flatMap(({ sites }) => (sites.length > 1 ? sites : []))
  const voters = [...new Set(shared)].filter((site) => !destroyed.includes(site))
  const unheard = voters.filter((site) => {
    const { heard, silent, isDeaf } = node.sites.get(site) ?? {}
    return site !== node.self.site && (heard === undefined || silent === true || isDeaf === true)
  })
  const [first] = unheard
  const lead = voters.length - 2 * unheard.length
  if (first === undefined || lead > 0 || (lead === 0 && first !== voters[0])) return undefined
  return refused(
    "site-behind",
    `site ${first} does not answer, and without a witness it could accept a different change: restore the link, or apply the change there. If all its machines are destroyed, add --destroyed ${first} [LC6]`,
  )
}
