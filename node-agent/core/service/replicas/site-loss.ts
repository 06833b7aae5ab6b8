/**
 * Predicts what the loss of the primary's site would do to a service with replicas. The status shows the
 * result, and `site-watch.ts` raises an alert from it.
 *
 * Any node of any site can answer. The outcome is `survived` only if all of these hold:
 * - The configuration allows a failover to another site.
 * - The in-sync set (the nodes with every acknowledged write) has a node at another site.
 * - That site has recently said that it would take over (`readiness.ts`). A missing report gives `unknown`.
 * - One of its nodes that could take over has no counted failure of the service.
 * - No instance reports a fault that would hinder the failover.
 * - No site without the data may win the *ticket* (the right of one site to run its services) for the sake of
 *   another service.
 *
 * No failover depends on this, so a mistake here gives a wrong forecast and nothing worse.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { namesOf } from "../../../../protocol/proof-sheet/grade.ts"
import {
  concernsSites,
  limitTexts,
  othersOnTicket,
  type SiteLossLimit,
  siteLossLimit,
  sitesWithNodes,
} from "../../../../protocol/proof-sheet/site-loss.ts"
import type { Instant, NodeId, SiteId, WallTime } from "../../../../protocol/units.ts"
import { awaitedIn } from "../../replicated/in-sync.ts"
import type { Readiness, Unreadiness } from "../../step/replica.ts"
import { hasDataAt, newestSet, siteOf } from "../../ticket/in-sync-sites.ts"
import { silentVoters } from "../../ticket/set-voters.ts"
import { witnessVoter } from "../../ticket/votes.ts"
import { mayBeAwake } from "../../ticket/waking.ts"
import { siteTakeoverOf } from "../grade.ts"
import { mayFailAgain } from "../plan/doubts.ts"
import { whyUnreachable } from "../pointers/reach.ts"
import type { ServiceState } from "../state.ts"
import { failoverHindrance } from "./instance-notes.ts"
import { notInSync, readinessAt, readinessHere, silenceOf, sitesOfTicket } from "./readiness.ts"

export type SiteLoss = {
  /** The site of the primary; undefined before the first one. */
  readonly site: string | undefined
  /** The service has `other_sites = "in-sync"`, so it is meant to survive. */
  readonly synchronous: boolean
  /** The primary waits for a node of another site now. */
  readonly commits_cross_sites: boolean
} & (Survived | NotSurvived)

interface Survived {
  readonly outcome: "survived"
  readonly next_site: SiteId
  /** The node with the most advanced data takes over (SPEC RS7). */
  readonly next_nodes: readonly string[]
  /** The longest failover time, not including the promotion itself. */
  readonly takeover_ms: number
  /** The witness's vote was needed recently. `takeover_ms` includes the wait for its expiry (SPEC M12). */
  readonly witness_awake: boolean
}

interface NotSurvived {
  readonly outcome: "not-survived" | "unknown"
  readonly cause: SiteLossLimit | Unreadiness["cause"] | "no-primary" | "ticket-shared" | "replica-fault"
  readonly reason: string
  /** Where an operator has to look or act. */
  readonly about_site?: string | undefined
  readonly about_nodes?: readonly string[] | undefined
  /** For `not-in-sync`: when it began, if this agent saw that. */
  readonly since_ms?: WallTime | undefined
}

/** Undefined if the replicas are meant for one site. */
export function siteLossOf(node: ServiceState, service: ServiceConfig, now: Instant): SiteLoss | undefined {
  if (!concernsSites(node.config, service)) return undefined
  const set = newestSet(node, service)
  // A set lists its primary first. `awaitedIn` adds the nodes that are joining or leaving it.
  const site = siteOf(node, set?.nodes[0])
  return {
    site,
    synchronous: service.otherSites !== undefined,
    commits_cross_sites: awaitedIn(set).some((id) => siteOf(node, id) !== site),
    ...outcomeOf(node, service, site, now),
  }
}

function outcomeOf(
  node: ServiceState,
  service: ServiceConfig,
  lost: SiteId | undefined,
  now: Instant,
): Survived | NotSurvived {
  const { config } = node
  const outcome = "not-survived"
  const limit = siteLossLimit(config, service)
  // The configuration alone rules it out.
  if (limit !== undefined) return { outcome, cause: limit, reason: limitTexts[limit] }
  if (lost === undefined) return { outcome, cause: "no-primary", reason: "no primary is known yet" }
  const others = sitesOfTicket(node, service.ticket).filter((site) => site !== lost)
  const [first, ...more] = others.filter((site) => hasDataAt(node, service, site))
  // No other site has an in-sync node.
  if (first === undefined) return withoutData(node, service, lost)
  const outcomes = [outcomeAt(node, service, { site: first, lost }, now)].concat(
    more.map((site) => outcomeAt(node, service, { site, lost }, now)),
  )
  // Sites claim the ticket in its order of preference, so the forecast is that of the first site with the
  // data that may claim it. A site that is known not to take over is passed over, unless it would claim the
  // ticket all the same. It may do so for other services of the ticket (`sharing`), or if this service is
  // merely stopped or waits for an operator. If all are passed over, the first one's reason is shown.
  const sharing = othersOnTicket(config, service)
  const mayClaim = (each: Survived | NotSurvived) =>
    each.outcome !== outcome || sharing.length > 0 || each.cause === "stopped" || each.cause === "manual"
  const found = outcomes.find(mayClaim) ?? outcomeAt(node, service, { site: first, lost }, now)
  const outOfSync = others.filter((site) => !hasDataAt(node, service, site))
  if (found.outcome !== "survived" || sharing.length === 0 || outOfSync.length === 0) return found
  // A site without the data may win the ticket for another service, and this one would then stay down.
  const reason = `${outOfSync.join(" or ")} is not in sync, and may take the ticket for ${sharing.join(", ")}`
  return { outcome, cause: "ticket-shared", reason }
}

/**
 * Explains why no other site is in sync. A voter of the ticket (a site or the witness) that runs a release
 * too old to store sets keeps replicas of other sites from joining (SPEC RS27), so that cause is named first.
 */
function withoutData(node: ServiceState, service: ServiceConfig, lost: SiteId): NotSurvived {
  const older = silentVoters(node, service).find(({ reason }) => reason === "older")
  if (older !== undefined)
    return described(node, silenceOf(older), older.voter === witnessVoter ? undefined : older.voter)
  const sites = sitesWithNodes(node.config, service).filter((site) => site !== lost)
  const watch = node.siteWatches?.get(service.name)
  // `site-watch.ts` records since when the set has had nodes of only one site.
  const since_ms = watch?.isSpread === false ? watch.since : undefined
  return { ...described(node, notInSync(node, service, sites), sites[0]), since_ms }
}

/**
 * What `site` would do if the site `lost` failed, by its own report. This node computes that for its own
 * site.
 */
function outcomeAt(
  node: ServiceState,
  service: ServiceConfig,
  { site, lost }: { readonly site: SiteId; readonly lost: SiteId },
  now: Instant,
): Survived | NotSurvived {
  const { config, self } = node
  const reported =
    site === self.site ? readinessHere(node, service, now) : readinessAt(node, service, site, now)
  // The site says itself why it would not take over. If this site only lacks news of the primary, the
  // operator is pointed to the primary's site.
  if (reported?.kind === "unready")
    return described(node, reported, reported.cause === "primary-unheard" && site === self.site ? lost : site)
  const nodes = stillInSync(node, service, reported)
  // The witness is *awake* if it may have voted for the ticket recently. A successor must then wait for that
  // vote to expire, which lengthens the takeover.
  const isAwake =
    (reported?.kind === "ready" && reported.isAwake) ||
    (lost === self.site && mayBeAwake(node, service.ticket, now))
  const time = siteTakeoverOf(node, service, now, isAwake)?.within
  // The site's report is missing, names no node that is still in sync, or no takeover time can be given.
  if (reported?.kind !== "ready" || nodes.length === 0 || time === undefined)
    return described(
      node,
      { cause: "site-unheard", reason: `${site} has not confirmed that it would take over` },
      site,
    )
  const hindrance = failoverHindrance(node, service, newestSet(node, service)?.nodes[0], nodes)
  // The cluster would fail over, but a database instance has reported a problem.
  if (hindrance !== undefined)
    return { outcome: hindrance.outcome, reason: hindrance.reason, cause: "replica-fault", about_site: site }
  const reasons = nodes.map((id) => whyUnreachable(node, service, id))
  // The site would take over, but serve no client.
  if (reasons[0] !== undefined && reasons.every(Boolean))
    return described(node, { cause: "unable", reason: reasons[0] }, site)
  if (reported.hasFailed === true) {
    const reason = mayFailAgain(service.name, namesOf(config, nodes))
    return { outcome: "unknown", cause: "unable", reason, about_site: site }
  }
  return {
    outcome: "survived",
    next_site: site,
    next_nodes: nodes.map((id) => namesOf(config, [id])),
    takeover_ms: time,
    witness_awake: isAwake,
  }
}

/**
 * The nodes that the site offers and that are still in sync. It may have reported before it knew the newest
 * set.
 */
function stillInSync(
  node: ServiceState,
  service: ServiceConfig,
  reported: Readiness | undefined,
): readonly NodeId[] {
  const inSync = newestSet(node, service)?.nodes ?? []
  return reported?.kind === "ready" ? reported.nodes.filter((id) => inSync.includes(id)) : []
}

/** Turns a cause into an outcome. A cause that is only a lack of news gives `unknown`. */
function described(
  { config }: ServiceState,
  { cause, reason, nodes }: Unreadiness,
  site: string | undefined,
): NotSurvived {
  const isUnknown = cause === "primary-unheard" || cause === "site-unheard" || cause === "witness-unconfirmed"
  return {
    outcome: isUnknown ? "unknown" : "not-survived",
    cause,
    reason,
    about_site: site,
    about_nodes: nodes?.map((id) => namesOf(config, [id])),
  }
}
