/**
 * What the next failure would do to each service that runs at this site: who would take over, how fast, with
 * which fencing, and what would keep the service away. People read it; no right rests on it.
 *
 * A failure is the loss of one node of the site, of the witness, or of the whole site if others may hold the
 * ticket. What would happen with all nodes and the witness well, too, is the choice of the configuration and
 * no fault.
 */
import type { ServiceConfig } from "../../protocol/configuration/cluster.ts"
import { mandateMajority, mandateVoters } from "../../protocol/configuration/votes.ts"
import { gradeOf } from "../../protocol/proof-sheet/grade.ts"
import { othersOnTicket } from "../../protocol/proof-sheet/site-loss.ts"
import type { Instant, NodeId, SiteId } from "../../protocol/units.ts"
import { layoutsOf, siteStanding } from "./quorum/rights.ts"
import type { View } from "./quorum/state.ts"
import { witnessTrouble } from "./quorum/witness-trouble.ts"
import { isInMaintenance } from "./replicated/apply.ts"
import type { ServiceRecord } from "./replicated/state.ts"
import { type Candidacy, obstaclesHere, rivalOn, targetOf } from "./service/coordinator/candidates.ts"
import { type Safety, safetyOf } from "./service/grade.ts"
import { siteLossOf } from "./service/replicas/site-loss.ts"
import type { NodeState } from "./state.ts"
import { isTermsOpen } from "./ticket/open-terms.ts"

export interface ServiceOutlook {
  readonly service: string
  /** The node that the service is assigned to. */
  readonly owner: string
  /** Who would take over if the owner were lost now: a node of this site, or else another site. */
  readonly next_node: string | undefined
  readonly next_site: string | undefined
  /** The longest time until then; undefined if nobody takes over, or a person has to confirm. */
  readonly takeover_ms: number | undefined
  /** What would prove that the owner has stopped. */
  readonly fencing: Safety["grade"]
  /** The takeover would need the witness's vote. */
  readonly needs_witness: boolean
  /** Failures that would stop the service until a person acts. */
  readonly threats: readonly Threat[]
}

export interface Threat {
  /** A node, `site NAME` or `the witness`. */
  readonly loss: string
  readonly reason: string
  /** The configuration allows no more, so there is nothing to repair. */
  readonly by_design: boolean
}

type Trouble = Omit<Threat, "loss">

export function outlookOf(node: NodeState, now: Instant): readonly ServiceOutlook[] {
  const { view } = node
  if (view === undefined) return []
  const quorum = quorumAfterLosses(node, view)
  return node.ordered.services.flatMap((record) => {
    const service = node.config.services.find(({ name }) => name === record.service)
    const owner = record.assignment?.owner
    if (service === undefined || owner === undefined || !view.members.includes(owner)) return []
    return [outlookOfService(node, { service, record, view, owner, quorum, now })]
  })
}

interface Situation {
  readonly service: ServiceConfig
  readonly record: ServiceRecord
  readonly view: View
  readonly owner: NodeId
  readonly quorum: QuorumAfterLosses
  readonly now: Instant
}

/** For each member, whether the others would have quorum without it. */
type QuorumAfterLosses = ReadonlyMap<
  NodeId,
  { readonly needsWitness: boolean; readonly trouble: Trouble | undefined }
>

function outlookOfService(node: NodeState, situation: Situation): ServiceOutlook {
  const { service, view, owner, quorum } = situation
  const { grade, takeover_ms } = safetyOf(node, service)
  const elsewhere = siteHeir(node, situation)
  const isQuorate = quorum.get(owner)?.trouble === undefined
  const isTakenOver = isQuorate && heldBack(node, situation) === undefined
  const heir = isTakenOver ? targetOf(node, withoutOwner(situation)) : undefined
  const isLeft = !isQuorate || (isTakenOver && heir === undefined && takesTicketAlong(node, service))
  const away = isLeft && "site" in elsewhere ? elsewhere : undefined
  // A site with quorum first finds that it has no node for the service, and then lets the ticket end.
  const awayIn =
    away?.takeover_ms === undefined ? undefined : away.takeover_ms + (isQuorate ? (takeover_ms ?? 0) : 0)
  const threats = [
    ...view.members.flatMap((member) => threatBy(node, situation, member, elsewhere)),
    ...witnessThreat(node, situation),
    ...("site" in elsewhere || !hasOtherSites(node, service)
      ? []
      : [{ loss: `site ${node.self.site}`, ...elsewhere }]),
  ]
  return {
    service: service.name,
    owner: nameOf(node, owner),
    next_node: heir === undefined ? undefined : nameOf(node, heir),
    next_site: away?.site,
    takeover_ms: heir !== undefined ? takeover_ms : awayIn,
    fencing: grade,
    needs_witness: quorum.get(owner)?.needsWitness ?? false,
    threats,
  }
}

/** What the loss of a member would do to the service; nothing if it stays or starts again by itself. */
function threatBy(
  node: NodeState,
  situation: Situation,
  member: NodeId,
  elsewhere: ReturnType<typeof siteHeir>,
): readonly Threat[] {
  const { service, quorum, owner } = situation
  const loss = nameOf(node, member)
  const trouble = quorum.get(member)?.trouble
  if (trouble !== undefined) {
    if (!hasOtherSites(node, service)) return [{ loss, ...trouble }]
    // A site without quorum loses its tickets to another one.
    if ("site" in elsewhere) return []
    const reason = `${trouble.reason}, and ${elsewhere.reason}`
    return [{ loss, reason, by_design: trouble.by_design && elsewhere.by_design }]
  }
  if (member !== owner) return []
  const held = heldBack(node, situation)
  if (held !== undefined) return [{ loss, ...held }]
  const candidacy = withoutOwner(situation)
  if (targetOf(node, candidacy) === undefined)
    return "site" in elsewhere && takesTicketAlong(node, service)
      ? []
      : [{ loss, ...noHeir(node, candidacy) }]
  if (safetyOf(node, service).grade !== "operator-only") return []
  // Otherwise fence devices should do it, and do not answer.
  const by_design = gradeOf(node.config, service).word === "operator-only"
  return [{ loss, reason: "a person has to confirm that it is off", by_design }]
}

/** Whether the ticket goes to another site when no node here has all writes (SPEC RS21). */
function takesTicketAlong({ config }: NodeState, service: ServiceConfig): boolean {
  return service.otherSites !== undefined && othersOnTicket(config, service).length === 0
}

/** Why the rest of the site would not start the service, however able its nodes are. */
function heldBack(node: NodeState, { service, record, view, owner }: Situation): Trouble | undefined {
  if (isInMaintenance(node.ordered, service.name)) return { reason: "it is in maintenance", by_design: false }
  if (record.mode === "manual")
    return { reason: "an operator has to start it (mode manual)", by_design: true }
  if (isTermsOpen(node, service))
    return { reason: "its file was changed, and not all sites have the new one", by_design: false }
  const checksums = view.members.flatMap((id) => {
    const health = id === node.self.id ? node.health : node.peers.get(id)?.health
    return id === owner || health === undefined ? [] : [health.configChecksum]
  })
  return new Set(checksums).size > 1
    ? { reason: "the configurations of the other nodes differ", by_design: false }
    : undefined
}

/** As if the owner were no node of the service. */
function withoutOwner({ service, owner, ...rest }: Situation): Candidacy {
  const others = { ...service, nodes: service.nodes.filter((id) => id !== owner) }
  return { ...rest, service: others, planned: new Map(), condemned: undefined }
}

function noHeir(node: NodeState, candidacy: Candidacy): Trouble {
  const here = candidacy.service.nodes.filter((id) => siteOf(node, id) === node.self.site)
  if (here.length === 0) return { reason: "no other node may run it", by_design: true }
  const by_design = here.every((id) => rivalOn(node, candidacy, id) !== undefined)
  return { reason: obstaclesHere(node, candidacy).join(", "), by_design }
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
    return { needsWitness: true, trouble: reason === undefined ? undefined : { reason, by_design: false } }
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
  return votes >= mandateMajority(node.config, service.ticket)
    ? []
    : [{ ...lost, reason: `the site has ticket ${service.ticket} only with its vote` }]
}

interface SiteHeir {
  readonly site: SiteId
  readonly takeover_ms: number | undefined
}

/** The site that would get the ticket if this one were lost, or what is in the way. */
function siteHeir(node: NodeState, { service, view, now }: Situation): SiteHeir | Trouble {
  const { config } = node
  const loss = service.otherSites === undefined ? undefined : siteLossOf(node, service, now)
  if (loss?.outcome === "survived") return { site: loss.next_site, takeover_ms: loss.takeover_ms }
  if (loss !== undefined) return { reason: loss.reason, by_design: false }
  const others = otherSites(node, service)
  const able = others.filter((site) => service.nodes.some((id) => siteOf(node, id) === site))
  if (service.replicas === true && able.length > 0)
    return { reason: "its last writes would be at this site only", by_design: true }
  if (able.length === 0) return { reason: "no other site may run it", by_design: true }
  const witnessVotes = mandateVoters(config, service.ticket).some(({ kind }) => kind === "witness")
  const majority = mandateMajority(config, service.ticket)
  if (others.length + (witnessVotes ? 1 : 0) < majority)
    return { reason: "the other sites have no majority of the votes for its ticket", by_design: true }
  if (gradeOf(config, service).takeover.site === undefined)
    return { reason: "a person has to confirm that it stopped here", by_design: true }
  const heard = others.filter((site) => isHeard(node, site))
  const site = able.find(
    (each) => heard.includes(each) && node.sites.get(each)?.members.some((id) => service.nodes.includes(id)),
  )
  if (site === undefined)
    return { reason: `no node of ${able.join(" or ")} that may run it is heard`, by_design: false }
  const heir = { site, takeover_ms: safetyOf(node, service).site_takeover_ms }
  if (heard.length >= majority) return heir
  if (heard.length + (witnessVotes ? 1 : 0) < majority)
    return { reason: "too few of the other sites are heard to vote for its ticket", by_design: false }
  // How the other sites reach the witness is not known here, so the way of this site's nodes counts.
  const reason = witnessTrouble(node, view.members)
  return reason === undefined ? heir : { reason, by_design: false }
}

function hasOtherSites(node: NodeState, service: ServiceConfig): boolean {
  return otherSites(node, service).length > 0
}

function otherSites({ config, self }: NodeState, { ticket }: ServiceConfig): readonly SiteId[] {
  return (config.tickets.find(({ name }) => name === ticket)?.sites ?? []).filter(
    (site) => site !== self.site,
  )
}

function isHeard({ sites }: NodeState, site: SiteId): boolean {
  const known = sites.get(site)
  return known?.heard !== undefined && !known.silent
}

function siteOf({ config }: NodeState, id: NodeId): SiteId | undefined {
  return config.nodes.find((each) => each.id === id)?.site
}

function nameOf({ config }: NodeState, id: NodeId): string {
  return config.nodes.find((each) => each.id === id)?.name ?? String(id)
}
