/**
 * What the next failure would do to each service at this site: which node would take over, how fast, with
 * which fencing, and what would keep the service down. Informational only: no right depends on it.
 *
 * A failure is the loss of one node of the site, of the witness, or of the whole site if others may hold the
 * ticket. A threat that would also exist with all nodes and the witness healthy follows from the
 * configuration, and is not a fault.
 */

import type { ServiceConfig } from "../../protocol/configuration/cluster.ts"
import { ticketMajority, ticketVoters } from "../../protocol/configuration/votes.ts"
import { gradeOf } from "../../protocol/proof-sheet/grade.ts"
import { othersOnTicket } from "../../protocol/proof-sheet/site-loss.ts"
import type { Instant, NodeId, ServiceName, SiteId } from "../../protocol/units.ts"
import { layoutsOf, siteStanding } from "./quorum/rights.ts"
import type { View } from "./quorum/state.ts"
import { witnessDoubt, witnessTrouble } from "./quorum/witness-trouble.ts"
import { forecastWithout } from "./service/coordinator/forecast.ts"
import { type ExcludedNode, type Reason, reasonText } from "./service/coordinator/reasons.ts"
import { prerequisitesOf } from "./service/coordinator/sequence.ts"
import { type Safety, safetyOf } from "./service/grade.ts"
import { siteLossOf } from "./service/replicas/site-loss.ts"
import type { NodeState } from "./state.ts"
import { nameOf } from "./step/step.ts"
import { isHeard, siteOf } from "./ticket/in-sync-sites.ts"

export interface ServiceOutlook {
  readonly service: string
  /** The node that the service is assigned to. */
  readonly owner: string
  /** The successor if the owner were lost now: a node of this site, or else another site. */
  readonly next_node: string | undefined
  readonly next_site: string | undefined
  /** The longest failover time. Undefined if there is no successor, or an operator has to confirm. */
  readonly takeover_ms: number | undefined
  /** The fencing that would prove that the owner has stopped. */
  readonly fencing: Safety["grade"]
  /** The takeover would need the witness's vote. */
  readonly needs_witness: boolean
  /** Failures that would stop the service until an operator intervenes. */
  readonly threats: readonly Threat[]
  /** Failures whose effect is not known. Left out if there are none. */
  readonly doubts?: readonly Pick<Threat, "loss" | "reason">[]
}

export interface Threat {
  /** A node, `site NAME` or `the witness`. */
  readonly loss: string
  readonly reason: string
  /** The threat follows from the configuration, so there is nothing to repair. */
  readonly by_design: boolean
  /** Nodes that could take over if they were not in standby. Left out if there are none. */
  readonly standby?: readonly string[]
}

type Trouble = Omit<Threat, "loss">

export function outlookOf(node: NodeState, now: Instant): readonly ServiceOutlook[] {
  const { view } = node
  if (view === undefined) return []
  const quorum = quorumAfterLosses(node, view)
  const failovers = new Map<NodeId, Failovers>()
  return node.ordered.services.flatMap((record) => {
    const service = node.config.services.find(({ name }) => name === record.service)
    const owner = record.assignment?.owner
    if (service === undefined || owner === undefined || !view.members.includes(owner)) return []
    const all = failovers.get(owner) ?? failoversAfter(node, view, owner, now)
    failovers.set(owner, all)
    return [outlookOfService(node, { service, view, owner, quorum, failover: all.get(service.name), now })]
  })
}

interface Situation {
  readonly service: ServiceConfig
  readonly view: View
  readonly owner: NodeId
  readonly quorum: QuorumAfterLosses
  readonly failover: Failover | undefined
  readonly now: Instant
}

/** For each member, whether the others would have quorum without it. */
type QuorumAfterLosses = ReadonlyMap<
  NodeId,
  {
    readonly needsWitness: boolean
    readonly trouble: Trouble | undefined
    readonly doubt?: string | undefined
  }
>

function outlookOfService(node: NodeState, situation: Situation): ServiceOutlook {
  const { service, view, owner, quorum, failover } = situation
  const { grade, takeover_ms } = safetyOf(node, service)
  const elsewhere = successorSite(node, situation)
  const isQuorate = quorum.get(owner)?.trouble === undefined
  const successor = isQuorate ? failover?.to : undefined
  const isLeft = !isQuorate || failover?.leavesSite === true
  const away = isLeft && "site" in elsewhere ? elsewhere : undefined
  // A site with quorum first finds that it has no node for the service, and then lets the ticket expire.
  const awayIn =
    away?.takeover_ms === undefined ? undefined : away.takeover_ms + (isQuorate ? (takeover_ms ?? 0) : 0)
  const threats = [
    ...view.members.flatMap((member) => threatBy(node, situation, member, elsewhere)),
    ...witnessThreat(node, situation),
    ...("site" in elsewhere || !hasOtherSites(node, service)
      ? []
      : [{ loss: `site ${node.self.site}`, ...elsewhere }]),
  ]
  const doubts = [
    ...view.members.map((member) => ({ loss: nameOf(node, member), reason: quorum.get(member)?.doubt })),
    { loss: `site ${node.self.site}`, reason: "site" in elsewhere ? elsewhere.doubt : undefined },
  ].flatMap(({ loss, reason }) => (reason === undefined ? [] : [{ loss, reason }]))
  return {
    service: service.name,
    owner: nameOf(node, owner),
    next_node: successor === undefined ? undefined : nameOf(node, successor),
    next_site: away?.site,
    takeover_ms: successor !== undefined ? failover?.takeover_ms : awayIn,
    fencing: grade,
    needs_witness: quorum.get(owner)?.needsWitness ?? false,
    threats,
    ...(doubts.length > 0 ? { doubts } : {}),
  }
}

/** The threat that losing this member poses. None if the service stays up or restarts automatically. */
function threatBy(
  node: NodeState,
  situation: Situation,
  member: NodeId,
  elsewhere: ReturnType<typeof successorSite>,
): readonly Threat[] {
  const { service, quorum, owner, failover } = situation
  const loss = nameOf(node, member)
  const trouble = quorum.get(member)?.trouble
  if (trouble !== undefined) {
    if (!hasOtherSites(node, service)) return [{ loss, ...trouble }]
    // A site without quorum loses its tickets to another one.
    if ("site" in elsewhere) return []
    const reason = `${trouble.reason}, and ${elsewhere.reason}`
    return [{ loss, reason, by_design: trouble.by_design && elsewhere.by_design }]
  }
  if (member !== owner || failover?.trouble === undefined) return []
  return failover.leavesSite && "site" in elsewhere ? [] : [{ loss, ...failover.trouble }]
}

/** How this site would handle a service after the loss of its owner, provided that it keeps quorum. */
interface Failover {
  readonly to?: NodeId
  readonly takeover_ms?: number | undefined
  /** Why it would not start without an operator. */
  readonly trouble?: Trouble | undefined
  /** No node is left for it, and the site would give its ticket up. */
  readonly leavesSite?: boolean
}

type Failovers = ReadonlyMap<ServiceName, Failover>

/** The services are stopping anyway for these reasons, so the loss of their node changes nothing. */
const planned: readonly Reason["code"][] = ["stopped-by-operator", "ticket-moving", "configuration-changing"]

function failoversAfter(node: NodeState, view: View, lost: NodeId, now: Instant): Failovers {
  const failovers = new Map<ServiceName, Failover>()
  for (const [service, outcome] of forecastWithout(node, view, lost, now)) {
    if (outcome.kind === "starts")
      failovers.set(service.name, { to: outcome.node, ...delayOf(node, service, failovers) })
    else if (!planned.includes(outcome.reason.code))
      failovers.set(service.name, {
        trouble: troubleOf(outcome.reason, failovers),
        leavesSite: outcome.reason.code === "no-successor" && takesTicketAlong(node, service),
      })
  }
  return failovers
}

/** A service waits for its own fencing, and for that of the prerequisites that fail over with it. */
function delayOf(node: NodeState, service: ServiceConfig, earlier: Failovers): Failover {
  const { grade, takeover_ms } = safetyOf(node, service)
  if (grade === "operator-only") {
    // Otherwise fence devices should do it, and do not answer.
    const by_design = gradeOf(node.config, service).word === "operator-only"
    return { trouble: { reason: "an operator has to confirm that it is off", by_design } }
  }
  let longest = takeover_ms
  for (const name of prerequisitesOf(service)) {
    const { to, trouble, takeover_ms: other = 0 } = earlier.get(name) ?? {}
    if (to !== undefined && trouble !== undefined)
      return { trouble: troubleOf({ code: "starts-after", service: name }, earlier) }
    longest &&= Math.max(longest, other)
  }
  return { takeover_ms: longest }
}

function troubleOf(reason: Reason, earlier: Failovers): Trouble {
  // A prerequisite that is not in the forecast is a clone or a service that is down already.
  const isMissingByDesign = (name: ServiceName) =>
    earlier.has(name) && earlier.get(name)?.trouble?.by_design !== false
  const text = reasonText(reason)
  if (reason.code === "starts-after") return { reason: text, by_design: isMissingByDesign(reason.service) }
  if (reason.code !== "no-successor") return { reason: text, by_design: reason.code === "manual" }
  const isByDesign = (each: ExcludedNode) =>
    each.code === "anti-affinity" || (each.code === "colocation" && isMissingByDesign(each.service))
  const standby = reason.excluded.flatMap((each) => (each.code === "standby" ? [each.node] : []))
  return {
    reason: text,
    by_design: reason.excluded.every(isByDesign),
    ...(standby.length > 0 ? { standby } : {}),
  }
}

/** Whether the ticket goes to another site when no node here has all writes (SPEC RS21). */
function takesTicketAlong({ config }: NodeState, service: ServiceConfig): boolean {
  return service.otherSites !== undefined && othersOnTicket(config, service).length === 0
}

function quorumAfterLosses(node: NodeState, view: View): QuorumAfterLosses {
  const layouts = layoutsOf(node, view)
  const all = node.config.nodes.filter(({ site }) => site === node.self.site).map(({ id }) => id)
  const quorumWithout = (lost: NodeId) => {
    const others = all.filter((id) => id !== lost)
    if (others.length === 0)
      return { needsWitness: false, trouble: { reason: "the site has no other node", by_design: true } }
    const rest = view.voters.filter((id) => id !== lost)
    if (rest.length === 0)
      return { needsWitness: false, trouble: { reason: "no other node of the site is up", by_design: false } }
    const { kind } = siteStanding(layouts, rest)
    if (kind === "majority-alone") return { needsWitness: false, trouble: undefined }
    if (kind === "minority") {
      const by_design = siteStanding(layouts, others).kind === "minority"
      return { needsWitness: false, trouble: { reason: "the other nodes have no quorum", by_design } }
    }
    const reason = witnessTrouble(node, rest)
    if (reason !== undefined) return { needsWitness: true, trouble: { reason, by_design: false } }
    return { needsWitness: true, trouble: undefined, doubt: witnessDoubt(node, rest) }
  }
  return new Map(view.members.map((member) => [member, quorumWithout(member)]))
}

/** The witness is needed now, so its loss would end the site's rights. */
function witnessThreat(node: NodeState, { service, view }: Situation): readonly Threat[] {
  const lost = { loss: "the witness", by_design: false }
  if (view.standing.kind === "needs-witness")
    return [{ ...lost, reason: "the site has quorum only with its vote" }]
  if (!hasOtherSites(node, service)) return []
  const votes = 1 + otherSites(node, service).filter((site) => isHeard(node, site)).length
  return votes >= ticketMajority(node.config, service.ticket)
    ? []
    : [{ ...lost, reason: `the site has ticket ${service.ticket} only with its vote` }]
}

interface SuccessorSite {
  readonly site: SiteId
  readonly takeover_ms: number | undefined
  /** Why it is not certain that the site would get the ticket. */
  readonly doubt?: string | undefined
}

/** The site that would get the ticket if this one were lost, or the reason why none would. */
function successorSite(node: NodeState, { service, view, now }: Situation): SuccessorSite | Trouble {
  const { config } = node
  const loss = service.otherSites === undefined ? undefined : siteLossOf(node, service, now)
  if (loss?.outcome === "survived") return { site: loss.next_site, takeover_ms: loss.takeover_ms }
  if (loss !== undefined) return { reason: loss.reason, by_design: false }
  const others = otherSites(node, service)
  const able = others.filter((site) => service.nodes.some((id) => siteOf(node, id) === site))
  if (service.replicas === true && able.length > 0)
    return { reason: "its last writes would be at this site only", by_design: true }
  if (able.length === 0) return { reason: "no other site may run it", by_design: true }
  const witnessVotes = ticketVoters(config, service.ticket).some(({ kind }) => kind === "witness")
  const majority = ticketMajority(config, service.ticket)
  if (others.length + (witnessVotes ? 1 : 0) < majority)
    return { reason: "the other sites have no majority of the votes for its ticket", by_design: true }
  if (gradeOf(config, service).takeover.site === undefined)
    return { reason: "an operator has to confirm that it stopped here", by_design: true }
  const heard = others.filter((site) => isHeard(node, site))
  const site = able.find(
    (each) => heard.includes(each) && node.sites.get(each)?.members.some((id) => service.nodes.includes(id)),
  )
  if (site === undefined)
    return { reason: `no node of ${able.join(" or ")} that may run it is reachable`, by_design: false }
  const successor = { site, takeover_ms: safetyOf(node, service).site_takeover_ms }
  if (heard.length >= majority) return successor
  if (heard.length + (witnessVotes ? 1 : 0) < majority)
    return { reason: "too few of the other sites are reachable to vote for its ticket", by_design: false }
  // It is not known here whether other sites reach the witness, so this site's uplink stands in.
  const reason = witnessTrouble(node, view.members)
  return reason === undefined
    ? { ...successor, doubt: witnessDoubt(node, view.members) }
    : { reason, by_design: false }
}

function hasOtherSites(node: NodeState, service: ServiceConfig): boolean {
  return otherSites(node, service).length > 0
}

function otherSites({ config, self }: NodeState, { ticket }: ServiceConfig): readonly SiteId[] {
  return (config.tickets.find(({ name }) => name === ticket)?.sites ?? []).filter(
    (site) => site !== self.site,
  )
}
