/** Whether another site would take over a service if this one lost its ticket, and how soon. */

import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import {
  siteLayout,
  type ViewStanding,
  viewStanding,
  winsTicket,
} from "../../../protocol/configuration/votes.ts"
import { gradeOf } from "../../../protocol/proof-sheet/grade.ts"
import type { NodeId, SiteId } from "../../../protocol/units.ts"
import type { NotReadyCause } from "../../core/link/standby-report.ts"
import { votersAmong } from "../../core/quorum/rights.ts"
import { siteTakeoverOf } from "../../core/service/grade.ts"
import { isByDesign } from "../../core/service/plan/standby-site.ts"
import { siteLossOf } from "../../core/service/replicas/site-loss.ts"
import type { ServiceState } from "../../core/service/state.ts"
import { isHeard, siteOf } from "../../core/ticket/in-sync-sites.ts"
import {
  firstClaimant,
  recordLostAt,
  takeoverAt,
  takeoversOfTicket,
  unableToStoreAt,
  witnessPathAt,
} from "../../core/ticket/reports/standby-reports.ts"
import { otherSitesOf } from "../../core/ticket/set-voters.ts"
import { doubted, type Impact, type SiteSnapshot, stops, type Trouble } from "./impact.ts"
import { type FailoverReason, reported } from "./reasons.ts"

export function takenOver(snapshot: SiteSnapshot, service: ServiceConfig): Impact {
  const successor = successorSite(snapshot, service)
  if (!("site" in successor)) return stops(successor)
  const takeover = siteTakeoverOf(snapshot.node, service, snapshot.now)
  if (takeover === undefined) return stops({ reason: { code: "confirm-stopped" }, by_design: false })
  const reason = takeover.isAwake ? ({ code: "vote-awake" } as const) : undefined
  const impact: Impact = { outcome: "survived", within_ms: takeover.within, sites: [successor.site], reason }
  return doubted(impact, successor.doubt)
}

interface SuccessorSite {
  readonly site: SiteId
  /** Why it is not certain that the site would get the ticket. */
  readonly doubt?: FailoverReason | undefined
}

/** The site that would get the ticket if this one were lost, or the reason why none would. */
function successorSite({ node, now }: SiteSnapshot, service: ServiceConfig): SuccessorSite | Trouble {
  const { config } = node
  const others = otherSites(node, service)
  const able = others.filter((site) => service.nodes.some((id) => siteOf(node, id) === site))
  const loss = service.otherSites === undefined ? undefined : siteLossOf(node, service, now)
  if (loss?.outcome === "survived") {
    // The site has the data and the votes, but may doubt that the start would succeed on its chosen node.
    const start = takeoverAt(node, service, loss.next_site)
    const isDoubted = start.readiness === "unknown" && start.node !== undefined
    return { site: loss.next_site, doubt: isDoubted ? reported(start.reason) : undefined }
  }
  const likely = able.find((site) => site === loss?.about_site)
  if (loss?.outcome === "unknown" && likely !== undefined)
    return { site: likely, doubt: reported(loss.reason) }
  const there = likely && loss?.cause === "witness-unreachable" ? witnessPathAt(node, likely) : undefined
  if (there?.state === "failing")
    return { reason: { code: "reported", text: there.reason, site: likely }, by_design: false }
  if (loss !== undefined) return { reason: { code: "reported", text: loss.reason }, by_design: false }
  if (service.replicas === true && able.length > 0)
    return { reason: { code: "writes-only-here" }, by_design: true }
  if (able.length === 0) return { reason: { code: "no-other-site" }, by_design: true }
  if (!winsTicket(config, service.ticket, others, true))
    return { reason: { code: "sites-in-minority" }, by_design: true }
  if (gradeOf(config, service).takeover.site === undefined)
    return { reason: { code: "confirm-stopped" }, by_design: true }
  const heard = others.filter((site) => isHeard(node, site))
  if (!able.some((site) => heard.includes(site)))
    return { reason: { code: "sites-unreachable", names: able }, by_design: false }
  const voters = heard.filter(
    (site) =>
      standingAt(node, site) !== "minority" &&
      causeAt(node, service, site) !== "no-quorum" &&
      !unableToStoreAt(node, site),
  )
  const needsWitness = !winsTicket(config, service.ticket, voters, false)
  const claiming = voters.filter((site) => !needsWitness || witnessPathAt(node, site).state !== "failing")
  const site = firstClaimant(claiming, (each) => takeoversOfTicket(node, service.ticket, each)) ?? voters[0]
  if (site === undefined || !winsTicket(config, service.ticket, voters, true)) {
    const [name] = heard.flatMap((each) => unableToStoreAt(node, each) ?? [])
    return {
      reason: name ? { code: "cannot-store", node: name } : { code: "sites-unable-to-vote" },
      by_design: false,
    }
  }
  if (!able.includes(site)) return { reason: { code: "claimant-may-not-run", site }, by_design: true }
  const takeover = takeoverAt(node, service, site)
  if (takeover.readiness === "not-ready") {
    const by_design = isByDesign(takeover.cause)
    return { reason: { code: "site-not-ready", site, text: takeover.reason }, by_design }
  }
  const path = needsWitness ? witnessPathAt(node, site) : undefined
  if (path?.state === "failing")
    return { reason: { code: "reported", site, text: path.reason }, by_design: false }
  if (takeover.readiness === "unknown") return { site, doubt: reported(takeover.reason) }
  return { site, doubt: path?.state === "unknown" ? reported(path.reason, site) : undefined }
}

function causeAt(node: ServiceState, service: ServiceConfig, site: SiteId): NotReadyCause | undefined {
  const takeover = takeoverAt(node, service, site)
  return takeover.readiness === "not-ready" ? takeover.cause : undefined
}

/** The quorum that another site has by the members that it reports, without `lost`. */
export function standingAt(node: ServiceState, site: SiteId, lost?: NodeId): ViewStanding["kind"] {
  const members = node.sites.get(site)?.members.filter((id) => id !== lost) ?? []
  if (members.length === 0) return "minority"
  const voters = votersAmong([siteLayout(node.config, site)], members, recordLostAt(node, site))
  return voters.length === 0 ? "minority" : viewStanding(node.config, site, voters).kind
}

export function otherSites(node: ServiceState, { ticket }: ServiceConfig): readonly SiteId[] {
  return otherSitesOf(node, ticket)
}
