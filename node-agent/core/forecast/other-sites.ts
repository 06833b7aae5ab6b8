/** Whether another site would take over a service if this one lost its ticket, and how soon. */
import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import {
  isWitnessVoter,
  ticketMajority,
  type ViewStanding,
  viewStanding,
} from "../../../protocol/configuration/votes.ts"
import { gradeOf } from "../../../protocol/proof-sheet/grade.ts"
import type { NodeId, SiteId } from "../../../protocol/units.ts"
import { isByDesign } from "../service/coordinator/standby-site.ts"
import { siteTakeoverOf } from "../service/grade.ts"
import { siteLossOf } from "../service/replicas/site-loss.ts"
import type { ServiceState } from "../service/state.ts"
import type { NotReadyCause } from "../step/standby.ts"
import { isHeard, siteOf } from "../ticket/in-sync-sites.ts"
import { takeoverAt, witnessPathAt } from "../ticket/standby-reports.ts"
import { doubted, type Fate, type Scene, stops, type Trouble } from "./scene.ts"

export function takenOver(scene: Scene, service: ServiceConfig): Fate {
  const successor = successorSite(scene, service)
  if (!("site" in successor)) return stops(successor)
  const takeover = siteTakeoverOf(scene.node, service, scene.now)
  if (takeover === undefined) return stops({ reason: needsConfirmation, by_design: false })
  const reason = takeover.isAwake ? "the witness's vote for this site has to expire first" : undefined
  const fate: Fate = { outcome: "survived", within_ms: takeover.within, sites: [successor.site], reason }
  return doubted(fate, successor.doubt)
}

const needsConfirmation = "an operator has to confirm that it stopped here"

interface SuccessorSite {
  readonly site: SiteId
  /** Why it is not certain that the site would get the ticket. */
  readonly doubt?: string | undefined
}

/** The site that would get the ticket if this one were lost, or the reason why none would. */
function successorSite({ node, now }: Scene, service: ServiceConfig): SuccessorSite | Trouble {
  const { config } = node
  const others = otherSites(node, service)
  const able = others.filter((site) => service.nodes.some((id) => siteOf(node, id) === site))
  const loss = service.otherSites === undefined ? undefined : siteLossOf(node, service, now)
  if (loss?.outcome === "survived") return { site: loss.next_site }
  const likely = able.find((site) => site === loss?.about_site)
  if (loss?.outcome === "unknown" && likely !== undefined) return { site: likely, doubt: loss.reason }
  if (loss !== undefined) return { reason: loss.reason, by_design: false }
  if (service.replicas === true && able.length > 0)
    return { reason: "its last writes would be at this site only", by_design: true }
  if (able.length === 0) return { reason: "no other site may run it", by_design: true }
  const witnessVotes = isWitnessVoter(config, service.ticket)
  const majority = ticketMajority(config, service.ticket)
  if (others.length + (witnessVotes ? 1 : 0) < majority)
    return { reason: "the other sites have no majority of the votes for its ticket", by_design: true }
  if (gradeOf(config, service).takeover.site === undefined)
    return { reason: needsConfirmation, by_design: true }
  const heard = others.filter((site) => isHeard(node, site))
  if (!able.some((site) => heard.includes(site)))
    return { reason: `no node of ${able.join(" or ")} that may run it is reachable`, by_design: false }
  const voters = heard.filter(
    (site) => standingAt(node, site) !== "minority" && causeAt(node, service, site) !== "no-quorum",
  )
  const needsWitness = voters.length < majority
  const site = claimantAmong(node, service, voters, needsWitness)
  if (site === undefined || voters.length + (witnessVotes ? 1 : 0) < majority)
    return { reason: "too few of the other sites are able to vote for its ticket", by_design: false }
  if (!able.includes(site))
    return { reason: `${site} would get its ticket, and may not run it`, by_design: true }
  const takeover = takeoverAt(node, service, site)
  if (takeover.readiness === "not-ready") {
    const by_design = isByDesign(takeover.cause)
    return { reason: `site ${site} is not ready: ${takeover.reason}`, by_design }
  }
  const path = needsWitness ? witnessPathAt(node, site) : undefined
  if (path?.state === "failing") return { reason: `at ${site}, ${path.reason}`, by_design: false }
  if (takeover.readiness === "unknown") return { site, doubt: takeover.reason }
  return { site, doubt: path?.state === "unknown" ? `at ${site}, ${path.reason}` : undefined }
}

function causeAt(node: ServiceState, service: ServiceConfig, site: SiteId): NotReadyCause | undefined {
  const takeover = takeoverAt(node, service, site)
  return takeover.readiness === "not-ready" ? takeover.cause : undefined
}

/** The first site that would claim the ticket with success, or else the first one at all (SPEC M10, S31). */
function claimantAmong(
  node: ServiceState,
  service: ServiceConfig,
  sites: readonly SiteId[],
  needsWitness: boolean,
): SiteId | undefined {
  const services = node.config.services.filter(({ ticket }) => ticket === service.ticket)
  const hasNodeFor = (each: ServiceConfig, site: SiteId): boolean =>
    node.sites.get(site)?.members.some((id) => each.nodes.includes(id)) === true &&
    !["unable", "standby", "no-node"].includes(causeAt(node, each, site) ?? "")
  const claiming = sites.filter((site) => !needsWitness || witnessPathAt(node, site).state !== "failing")
  return claiming.find((site) => services.some((each) => hasNodeFor(each, site))) ?? claiming[0] ?? sites[0]
}

/** The quorum that another site has by the members that it reports, without `lost`. */
export function standingAt(
  { config, sites }: ServiceState,
  site: SiteId,
  lost?: NodeId,
): ViewStanding["kind"] {
  const members = sites.get(site)?.members.filter((id) => id !== lost) ?? []
  return members.length === 0 ? "minority" : viewStanding(config, site, members).kind
}

export function otherSites({ config, self }: ServiceState, { ticket }: ServiceConfig): readonly SiteId[] {
  return (config.tickets.find(({ name }) => name === ticket)?.sites ?? []).filter(
    (site) => site !== self.site,
  )
}
