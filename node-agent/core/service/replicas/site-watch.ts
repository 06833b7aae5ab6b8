/**
 * Raises and ends two alerts about a service with replicas at several sites:
 *
 * - *Exposed*: it is meant to survive the loss of the primary's site, and now would not (`site-loss.ts`).
 * - *Stalled*: its writes hang. A failed replica at another site is `leaving` the in-sync set. The primary
 *   must keep waiting for it until a majority of the ticket's voters has stored the smaller set. Otherwise
 *   the other site could promote it without the latest writes (SPEC RS24).
 *
 * The *in-sync set* lists the nodes that have every acknowledged write, the primary first. The *ticket* is
 * the right of one site to run the service, and its voters are its sites and the witness. A service is meant
 * to survive the loss of a site if it has the setting `other_sites`.
 *
 * The primary's node raises both alerts. A new primary does not know what the old one reported, so it reports
 * once whether the service is exposed. This file only observes: a mistake gives a wrong alert, and changes no
 * decision.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { isWitnessVoter } from "../../../../protocol/configuration/votes.ts"
import { namesOf } from "../../../../protocol/proof-sheet/grade.ts"
import { elapsed, millis } from "../../../../protocol/units.ts"
import { report } from "../../step/notices.ts"
import { withEntry } from "../../step/step.ts"
import { newestSet, siteOf } from "../../ticket/in-sync-sites.ts"
import { silentVoters } from "../../ticket/set-voters.ts"
import { needsTicket, witnessVoter } from "../../ticket/votes.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { silenceOf, sitesOfTicket } from "./readiness.ts"
import { currentAssignment, reportedBy, setOf } from "./sets.ts"
import { siteLossOf } from "./site-loss.ts"
import type { SiteWatch } from "./state.ts"

export interface Stall {
  /** The names of the leaving nodes that hold up writes. */
  readonly nodes: readonly string[]
  readonly reason: string
  /** The witness could end the wait. */
  readonly witness_counts: boolean
}

/** Undefined if no primary at this site waits for a leaving node that does not confirm its writes. */
export function stallOf(node: ServiceState, service: ServiceConfig): Stall | undefined {
  const { view, config, self } = node
  const leaving = setOf(node, service)?.leaving
  if (leaving === undefined || view === undefined) return undefined
  const record = node.ordered.services.find((each) => each.service === service.name)
  const assignment = record && currentAssignment(record, view)
  if (assignment === undefined || assignment.revoked) return undefined
  const primary = reportedBy(view, service, assignment.owner)?.primary
  // The replicas that keep up, by the primary's report. Without a report of this primary, none is known to.
  const confirming = primary?.epoch === assignment.epoch ? primary.confirming : []
  const nodes = leaving.filter((id) => !confirming.includes(id)).map((id) => namesOf(config, [id]))
  if (nodes.length === 0) return undefined
  const hasWitness = isWitnessVoter(config, service.ticket)
  const sites = sitesOfTicket(node, service.ticket).filter((site) => site !== self.site)
  const voters = [...sites, ...(hasWitness ? ["the witness"] : [])]
  const who =
    voters.length === 2 ? `neither ${voters.join(" nor ")} has` : "too few voters of its ticket have"
  // Voters whose confirmation would not count even if they were reachable, such as those of an older release.
  const silent = silentVoters(node, service)
  const reasons = silent.map((each) => silenceOf(each).reason)
  return {
    nodes,
    reason: [`${who} stored that ${nodes.join(", ")} left`, ...reasons].join("; "),
    witness_counts: hasWitness && !silent.some(({ voter }) => voter === witnessVoter),
  }
}

/** How long a leaving node may block writes before an alert: time for several posts to the witness. */
const stalledAfter = millis(3_000)

/** Called in each step. */
export function watchSites(step: ServiceStep): void {
  const { node } = step
  for (const service of node.config.services) {
    if (service.replicas !== true) continue
    const before = node.siteWatches?.get(service.name)
    // A service that concerns only this site is skipped. If it was watched before its configuration changed,
    // the watch goes on, so that its alerts can end.
    if (before === undefined && service.otherSites === undefined && !needsTicket(node, service.ticket))
      continue
    const watch = {
      ...watchSpread(node, service, before),
      ...watchStall(step, service, before),
      isExposed: watchExposure(step, service, before),
    }
    if (before === undefined || !isSame(before, watch))
      node.siteWatches = withEntry(node.siteWatches ?? new Map(), service.name, watch)
  }
}

function isSame(a: SiteWatch, b: SiteWatch): boolean {
  return (
    a.isSpread === b.isSpread &&
    a.stalledAt === b.stalledAt &&
    a.isStalled === b.isStalled &&
    a.isExposed === b.isExposed
  )
}

/** Tracks whether the in-sync set spans several sites, and since when, for the status. */
function watchSpread(
  node: ServiceState,
  service: ServiceConfig,
  before: SiteWatch | undefined,
): Pick<SiteWatch, "isSpread" | "since"> {
  const nodes = newestSet(node, service)?.nodes ?? []
  const isSpread = nodes.some((id) => siteOf(node, id) !== siteOf(node, nodes[0]))
  // Only the primary's site records the time. Another site may learn of the change much later, and its time
  // would understate for how long writes have been reaching only one site.
  if (siteOf(node, nodes[0]) !== node.self.site) return { isSpread, since: undefined }
  return { isSpread, since: before === undefined || before.isSpread === isSpread ? before?.since : node.wall }
}

/** Raises the alert once a stall has lasted for `stalledAfter`, and ends it with the stall. */
function watchStall(
  step: ServiceStep,
  service: ServiceConfig,
  before: SiteWatch | undefined,
): Pick<SiteWatch, "stalledAt" | "isStalled"> {
  const { node, now } = step
  // Only the primary's node has an activation. A primary that is still starting waits for leaving nodes too.
  const phase = node.activations.get(service.name)?.phase
  const stall = phase === "starting" || phase === "running" ? stallOf(node, service) : undefined
  // Between two memberships the primary's state is unknown, and the wait may continue.
  if (phase === "running" && node.view === undefined && before !== undefined) return before
  const stalledAt = stall && (before?.stalledAt ?? now)
  const isStalled = stalledAt !== undefined && elapsed(stalledAt, now) >= stalledAfter
  const wasStalled = before?.isStalled === true
  if (stall !== undefined && isStalled && !wasStalled)
    report(step, "service-stalled", service.name, stall.reason)
  // The alert is also ended when the primary stops. The next primary's start cannot be relied on for that,
  // because the witness, which gets these events, may learn of that start before it learns of this stall.
  if (wasStalled && !isStalled) report(step, "service-unstalled", service.name, "")
  return { stalledAt, isStalled }
}

/** Returns whether the service is exposed. Undefined if this node does not know what was last reported. */
function watchExposure(
  step: ServiceStep,
  service: ServiceConfig,
  before: SiteWatch | undefined,
): boolean | undefined {
  const { node, now } = step
  // A service without `other_sites` starts as not exposed, so nothing is ever reported for it.
  const wasExposed = before === undefined && service.otherSites === undefined ? false : before?.isExposed
  // This node is not the primary, so the alert is up to another one. What was last reported becomes unknown,
  // except for a service that cannot have had the alert.
  if (node.activations.get(service.name)?.phase !== "running")
    return service.otherSites === undefined && wasExposed === false ? false : undefined
  const loss = service.otherSites && siteLossOf(node, service, now)
  // An `unknown` forecast counts as exposed too.
  const reason = loss === undefined || loss.outcome === "survived" ? undefined : loss.reason
  if (reason !== undefined && wasExposed !== true) report(step, "service-exposed", service.name, reason)
  if (reason === undefined && wasExposed !== false) report(step, "service-covered", service.name, "")
  return reason !== undefined
}
