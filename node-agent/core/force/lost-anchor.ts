/**
 * What becomes of a force on the other nodes when its *anchor*, the node that took the command, falls silent
 * (SPEC FQ14).
 *
 * They cannot tell a dead anchor from one that still runs services behind a partition. If they kept passing
 * the force on, a dead anchor would keep every returning node down. If they forgot it, their votes could
 * give a live anchor a rival. So a node stops obeying, but *abstains* if it knew the anchor alive: its vote
 * counts for no membership and no site that lacks the anchor. That is stored (`openForce`), so a restart
 * leads to the same state.
 *
 * The node votes again when it learns how the force ended, when a new force replaces it, or when others act
 * by their own votes, because abstaining then prevents nothing.
 */

import { elapsed, type Instant, instant, type NodeId } from "../../../protocol/units.ts"
import type { SiteMessage } from "../link/site-messages.ts"
import { awaitedForce } from "../quorum/force-rules.ts"
import { hasQuorum } from "../quorum/rights.ts"
import { enterGather } from "../ring/membership.ts"
import type { ServiceState, ServiceStep } from "../service/state.ts"
import { storeOpenForce, updateHeld } from "../step/force-changes.ts"
import type { Force, PastForce } from "../step/force-state.ts"
import { persist } from "../step/step.ts"
import { siteOf } from "../ticket/in-sync-sites.ts"
import { updateSite } from "../ticket/reports/sites.ts"
import { holdsTicket } from "../ticket/votes.ts"
import { doubtSets, doubtUnseenForce, isDoubted, isSetOf, knownSet } from "./doubts.ts"
import { sendForceMessage } from "./overlap.ts"

export type Notice = SiteMessage & { readonly kind: "force" }

/** In ms. A force is not obeyed or passed on once no node has heard its anchor for this long. */
export const anchorSilenceMax = 20_000

/** In ms. A sign that another node passes on this quickly shows that the anchor is alive. */
const freshWithin = 1_000

/** For how many ms there has been no sign of the anchor whose force this node obeys. */
export function anchorSilence({ forced, self }: ServiceState, now: Instant): number {
  return forced === undefined || forced.force.anchor === self.id ? 0 : elapsed(forced.sign.at, now)
}

/** Takes the sign of the anchor from a notice of the force that this node obeys. */
export function noteSign(step: ServiceStep, from: NodeId, { force, age, sign }: Notice): void {
  const { node, now } = step
  const isDirect = from === force.anchor
  // Only the anchor raises the age in a sign, so nodes cannot keep a force alive for each other. A node of
  // 0.4.0 does not say whether it hears the anchor, and is believed.
  const known = node.forced?.sign.age ?? 0
  if (isDirect) updateHeld(node, { sign: { age, at: now } })
  else if (sign === undefined) updateHeld(node, { sign: { age: known, at: now } })
  else if (sign.age > known) updateHeld(node, { sign: { age: sign.age, at: instant(now - sign.silence) } })
  const isAlive = isDirect || (sign !== undefined && sign.silence < freshWithin)
  if (isAlive || !force.off.includes(node.self.id)) storeOpenForce(step, force)
}

/** How the force has ended, if this node knows that. The node must not be obeying it. */
export function knownOutcome(
  { durable, self }: ServiceState,
  { id, anchor }: Pick<Force, "id" | "anchor">,
): PastForce | undefined {
  const { pastForce, openForce } = durable.state
  // An end that was stored but not delivered may not have reached the anchor (SPEC FQ9).
  if (pastForce?.id === id && (pastForce.outcome !== "completed" || openForce?.id !== id)) return pastForce
  // This node is the anchor and does not know the force, so it has restarted since. A force is kept in memory
  // only, and *lapses* with that restart. Only the latest outcome is stored, so an older force counts as
  // lapsed too, however it ended.
  return anchor === self.id ? { id, outcome: "lapsed" } : undefined
}

/** The receiver votes again at once, perhaps before any mark or set of the anchor has reached it. */
export function sendOutcome(step: ServiceStep, to: NodeId, force: Force, past: PastForce): void {
  const { node, now } = step
  const isLoneAnchor = force.anchor === node.self.id && !hasQuorum(node, now)
  // The anchor has lost its record, or a later outcome has replaced this one.
  const isForgotten = node.forced?.force.id !== force.id && node.durable.state.pastForce?.id !== force.id
  const written = node.config.services.flatMap((service) => {
    if (service.replicas !== true || past.outcome === "refuted") return []
    if (past.outcome === "completed") return isDoubted(node, service) ? [service.name] : []
    const set = knownSet(node, service)
    const isUnshared = isLoneAnchor && (set === undefined || isSetOf(step.node, set, force))
    return isForgotten || isUnshared || isDoubted(node, service) ? [service.name] : []
  })
  sendForceMessage(step, to, { kind: "force-over", ...past, written })
}

/**
 * Whether it is too early to free a vote by reporting this outcome (SPEC FQ8.4). After a lapse, the other
 * forced members keep their ring lease while this node is booting, and leftovers here must stop first.
 */
export function isTooEarly({ node, now }: ServiceStep, { outcome }: PastForce): boolean {
  if (outcome !== "lapsed") return false
  if (node.membership.kind === "booting") return true
  if (node.forced !== undefined || hasQuorum(node, now)) return false
  return [...node.activations.values()].some(({ phase }) => phase !== "stopped")
}

export function answerAbstainer(step: ServiceStep, to: NodeId, force: Force): void {
  const { node, now } = step
  // The abstainer gets this node's notices.
  if (node.forced?.force.id === force.id) return
  const past = knownOutcome(node, force)
  if (past !== undefined) return isTooEarly(step, past) ? undefined : sendOutcome(step, to, force, past)
  if (node.forced !== undefined) return
  doubtUnseenForce(step, force)
  if (hasSuperseded(node, force, to, now))
    return sendForceMessage(step, to, { kind: "force-superseded", id: force.id })
  const site = siteOf(node, to)
  if (site !== undefined) updateSite(node, site, { abstainedAt: now })
}

/** Whether this node has, without the anchor, all the rights for which the abstainer withholds its vote. */
function hasSuperseded(node: ServiceState, force: Force, abstainer: NodeId, now: Instant): boolean {
  if (!hasQuorum(node, now) || awaitedForce(node) !== undefined) return false
  const site = siteOf(node, abstainer) ?? force.site
  if (site === force.site) return node.self.site === site
  const contested = node.config.tickets.filter(
    ({ sites }) => sites.includes(force.site) && sites.includes(site),
  )
  // The abstainer shares no ticket with the anchor's site, so only that site can have overtaken the force.
  if (contested.length === 0) return node.self.site === force.site
  return contested.every(({ name, sites }) => {
    const state = node.tickets.get(name)
    return sites.includes(node.self.site) && state !== undefined && holdsTicket(node, state, now)
  })
}

/** In ms. A force of this age has taken effect or lapsed (SPEC FQ15), even if clocks differ by seconds. */
const decidedAfter = anchorSilenceMax + 10_000

/** A peer acts by ordinary votes. While the force still waits, that peer may yet yield and so complete it. */
export function onSuperseded(step: ServiceStep, id: string): void {
  const { at } = awaitedForce(step.node) ?? {}
  if (at !== undefined && Math.abs(step.node.wall - at) >= decidedAfter)
    stopAbstaining(step, { id, outcome: "lapsed" })
}

export function stopAbstaining(step: ServiceStep, { id, outcome }: PastForce): void {
  const force = awaitedForce(step.node)
  if (force?.id !== id) return
  persist(step, { openForce: undefined })
  // Votes are counted when a membership forms.
  if (force.site === step.node.self.site) enterGather(step, "force-ended", undefined)
  else if (outcome === "lapsed") doubtSets(step, force, (_, set) => isSetOf(step.node, set, force))
}
