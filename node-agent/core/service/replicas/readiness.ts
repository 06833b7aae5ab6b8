/**
 * Predicts whether this site would take over a service with replicas if the primary's site were lost now.
 *
 * It would if it has a node in the in-sync set (the nodes with every acknowledged write) that is allowed to
 * run the service, nothing holds the service back here, and the remaining voters could both grant the ticket
 * and confirm the newest set. Only the site itself knows its nodes, its operator settings and its uplink to
 * the witness. So it works this out and reports the result to the others, for `site-loss.ts`.
 *
 * The result is only shown to operators. A real failover checks everything again, so a mistake here gives a
 * wrong forecast and nothing worse.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { isWitnessVoter, winsTicket } from "../../../../protocol/configuration/votes.ts"
import { namesOf } from "../../../../protocol/proof-sheet/grade.ts"
import { elapsed, type Instant, type NodeId, type SiteId } from "../../../../protocol/units.ts"
import { outageOfSites } from "../../quorum/path-dependencies.ts"
import { hasQuorum } from "../../quorum/rights.ts"
import { witnessDoubt, witnessTrouble } from "../../quorum/witness-trouble.ts"
import { failuresOn, isInStandby } from "../../replicated/apply.ts"
import { haveSameConfiguration } from "../../ring/marks.ts"
import type { Readiness, Unreadiness } from "../../step/replica.ts"
import { nameOf } from "../../step/step.ts"
import { newestSet, siteOf } from "../../ticket/in-sync-sites.ts"
import { cannotStoreText, unableToStore } from "../../ticket/reports/disks.ts"
import { unableToStoreAt } from "../../ticket/reports/standby-reports.ts"
import { type SilentVoter, silentVoters } from "../../ticket/set-voters.ts"
import { witnessVoter } from "../../ticket/votes.ts"
import { mayBeAwake } from "../../ticket/waking.ts"
import { candidacyOf, obstacleBesideData, withExpectedObstacles } from "../coordinator/candidates.ts"
import { type ExcludedNode, type Exclusion, excludedText } from "../coordinator/reasons.ts"
import { reasonNotToStart } from "../coordinator/sequence.ts"
import type { ServiceState } from "../state.ts"

/**
 * `primary` at the primary's own site, and otherwise `ready` or `unready`. Undefined while the service never
 * had a primary.
 *
 * `isAwake` says that the witness may have a vote outstanding for the ticket's holder. A successor would have
 * to wait for that vote to expire, so the failover would take longer. The primary's site works it out, and a
 * ready site repeats it.
 */
export function readinessHere(
  node: ServiceState,
  service: ServiceConfig,
  now: Instant,
): Readiness | undefined {
  const inSync = newestSet(node, service)?.nodes ?? []
  // The site that is assumed lost. A set lists its primary first.
  const lost = siteOf(node, inSync[0])
  const { site } = node.self
  if (lost === undefined) return undefined
  if (lost === site) return { kind: "primary", isAwake: mayBeAwake(node, service.ticket, now) }
  const here = inSync.filter((id) => siteOf(node, id) === site)
  // No node here has all writes.
  if (here.length === 0) return { kind: "unready", ...notInSync(node, service, [site]) }
  const reported = readinessAt(node, service, lost, now)
  // Without a fresh report from the primary's site, the set that is known here may be outdated.
  if (reported?.kind !== "primary") {
    const reason = `${site} has no contact with a primary at ${lost}, which may have continued without ${namesOf(node.config, here)}`
    return { kind: "unready", cause: "primary-unheard", reason }
  }
  // The in-sync nodes that could not run the service, for example because they are in standby.
  const excluded = here.flatMap((id) => {
    const exclusion = obstacleOn(node, service, id, now)
    return exclusion === undefined ? [] : [{ id, node: nameOf(node, id), ...exclusion }]
  })
  const nodes = here.filter((id) => !excluded.some((each) => each.id === id))
  const trouble =
    heldBack(node, service, now) ??
    (nodes.length === 0 ? noEligibleNode(node, here, excluded) : undefined) ??
    voterTrouble(node, service, lost)
  if (trouble !== undefined) return { kind: "unready", ...trouble }
  const record = node.ordered.services.find((each) => each.service === service.name)
  const hasFailed = record !== undefined && nodes.every((id) => failuresOn(record, id) > 0)
  return { kind: "ready", nodes, isAwake: reported.isAwake, ...(hasFailed && { hasFailed }) }
}

/** Heartbeat intervals after which a site's report is stale: one may be lost, and the next one late. */
const heartbeatsFresh = 2.5

/** The readiness that another site reported. Undefined if the report is stale. */
export function readinessAt(
  { sites, config }: ServiceState,
  { name }: ServiceConfig,
  site: SiteId,
  now: Instant,
): Readiness | undefined {
  const reported = sites.get(site)?.replicas.get(name)?.readiness
  return reported && elapsed(reported.at, now) <= heartbeatsFresh * config.timings.wanHeartbeat
    ? reported
    : undefined
}

export function sitesOfTicket({ config }: ServiceState, ticket: ServiceConfig["ticket"]): readonly SiteId[] {
  return config.tickets.find(({ name }) => name === ticket)?.sites ?? []
}

export function notInSync(node: ServiceState, service: ServiceConfig, sites: readonly SiteId[]): Unreadiness {
  const nodes = service.nodes.filter((id) => sites.some((site) => site === siteOf(node, id)))
  const reason = `${namesOf(node.config, nodes)} ${nodes.length === 1 ? "is" : "are"} not in sync`
  return { cause: "not-in-sync", reason: reason.slice(0, reasonMax), nodes }
}

/** In characters, so that a reason fits into one datagram with the in-sync set. */
const reasonMax = 160

/** Why the site would not start the service, even on an eligible node. */
export function heldBack(node: ServiceState, service: ServiceConfig, now: Instant): Unreadiness | undefined {
  const { site } = node.self
  const record = node.ordered.services.find((each) => each.service === service.name)
  if (!hasQuorum(node, now)) return { cause: "no-quorum", reason: `${site} has no quorum` }
  // Of the reasons not to start, only a move of the ticket is ignored, because it soon passes.
  const code = record && reasonNotToStart(node, service, record)?.code
  if (code === "maintenance") return { cause: "maintenance", reason: `it is in maintenance at ${site}` }
  if (code === "stopped-by-operator") return { cause: "stopped", reason: `an operator stopped it at ${site}` }
  if (code === "manual")
    return { cause: "manual", reason: `an operator has to start it at ${site} (mode manual)` }
  if (code === "configuration-spreading" || !haveSameConfiguration(node))
    return { cause: "configuration-differs", reason: `not all nodes have the configuration of ${site}` }
  // An assignment waits until all members have stored it, so one unwritable state file holds up the site.
  return cannotStore(unableToStore(node))
}

function cannotStore(name: string | undefined): Unreadiness | undefined {
  return name === undefined ? undefined : { cause: "unable", reason: cannotStoreText(name) }
}

/**
 * Why this in-sync node could not run the service. Its data is not judged, because a replica reports its
 * position for that purpose only once the primary is gone.
 */
function obstacleOn(
  node: ServiceState,
  service: ServiceConfig,
  id: NodeId,
  now: Instant,
): Exclusion | undefined {
  const candidacy = candidacyOf(node, service.name, now)
  if (candidacy === undefined) return { code: "offline" }
  // A node checks in advance whether it could start the service. If that check is sure that a start would
  // fail, `withExpectedObstacles` treats the start as failed already.
  return obstacleBesideData(node, { ...candidacy, view: withExpectedObstacles(candidacy.view) }, id)
}

function noEligibleNode(
  node: ServiceState,
  here: readonly NodeId[],
  excluded: readonly ExcludedNode[],
): Unreadiness {
  const reason = excludedText(excluded).slice(0, reasonMax)
  const inStandby = here.filter((id) => isInStandby(node.ordered, id))
  return inStandby.length > 0 ? { cause: "standby", reason, nodes: inStandby } : { cause: "unable", reason }
}

/**
 * Why the voters that remain would not give this site the ticket and confirm its in-sync set (SPEC RS19). The
 * voters are the ticket's sites, and the witness if that makes their number odd.
 */
function voterTrouble(node: ServiceState, service: ServiceConfig, lost: SiteId): Unreadiness | undefined {
  const { config, self, sites, view } = node
  // These voters could not name the newest set even if they were reached, because their software is too old
  // or they have stored none. This differs from a site's own `silent` flag, which means that it is not heard.
  const silent = silentVoters(node, service)
  const troubleOf = (voter: string): Unreadiness | undefined => {
    const found = silent.find((each) => each.voter === voter)
    return found && silenceOf(found)
  }
  const ofSite = (site: SiteId): Unreadiness | undefined => {
    const { heard, silent: isSilent } = sites.get(site) ?? {}
    if (site === self.site || (heard !== undefined && !isSilent))
      return troubleOf(site) ?? cannotStore(unableToStoreAt(node, site))
    return { cause: "site-unheard", reason: `${self.site} cannot reach ${site}, whose vote would be needed` }
  }
  // A path to the witness may lead through the lost site, so the witness is judged under that `outage`.
  // `away` says why it would not vote. `doubt` is weaker: no member is known to reach it on a path that
  // survives. In both cases the forecast does without its vote.
  const outage = outageOfSites(node, [lost])
  const away = witnessTrouble(node, view?.members ?? [], outage)
  const doubt = witnessDoubt(node, view?.members ?? [], outage)
  const unconfirmed =
    doubt && ({ cause: "witness-unconfirmed", reason: `at ${self.site}, ${doubt}` } as const)
  const ofWitness: Unreadiness | undefined =
    away === undefined
      ? (troubleOf(witnessVoter) ?? (unconfirmed || undefined))
      : { cause: "witness-unreachable", reason: `at ${self.site}, ${away}` }
  const left = sitesOfTicket(node, service.ticket).filter((site) => site !== lost)
  const voting = left.filter((site) => ofSite(site) === undefined)
  // The voters without a problem are a majority.
  if (winsTicket(config, service.ticket, voting, ofWitness === undefined)) return undefined
  // The first voter with a problem is named. If none has one, the ticket has only two voters and cannot
  // survive the loss of either. No reason is returned then, but operators are not misled, because
  // `site-loss.ts` reports such a configuration before it looks at this result.
  return left.map(ofSite).find(Boolean) ?? (isWitnessVoter(config, service.ticket) ? ofWitness : undefined)
}

/** Explains why a voter cannot say which in-sync set is the newest. */
export function silenceOf({ voter, reason }: SilentVoter): Unreadiness {
  if (voter === witnessVoter)
    return reason === "older"
      ? { cause: "witness-older", reason: "the witness is too old to store an in-sync set" }
      : { cause: "witness-no-set", reason: "the witness knows no in-sync set (new, replaced or rolled back)" }
  return reason === "older"
    ? { cause: "older-agents", reason: `${voter} has agents of an older release` }
    : {
        cause: "lost-state",
        reason: `${voter} ${reason === "no-set" ? "has" : "has lost its state, and has"} not stored the in-sync set yet`,
      }
}
