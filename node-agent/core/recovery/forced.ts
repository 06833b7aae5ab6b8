/** What a forced quorum, and a cold start, mean for a new membership (SPEC FQ2, FQ3, FQ6). */

import { elapsed, epoch, type Instant, instant, millis, type NodeId } from "../../../protocol/units.ts"
import { abstainsForAnchor, forcesQuorum } from "../../../protocol/version.ts"
import { addedNodeOf } from "../configuration/added-node.ts"
import { awaitedForce, coldUntil, forcedEpoch, unheardSinceForce } from "../quorum/force-rules.ts"
import type { OrderedState } from "../replicated/state.ts"
import { ringVersion } from "../ring/token.ts"
import type { ServiceState, ServiceStep } from "../service/state.ts"
import { closeForce, hold, noteUptime, storeOpenForce, updateHeld } from "../step/force-changes.ts"
import type { Force } from "../step/force-state.ts"
import { highestEpoch } from "../ticket/edited-services.ts"
import { maxEpoch, updateTicket } from "../ticket/site-vote.ts"
import { holdsTicket } from "../ticket/votes.ts"
import type { Report } from "./report.ts"

type Reports = ReadonlyMap<NodeId, Report>

export function reportedForce({
  node,
  now,
}: ServiceStep): Pick<Report, "forced" | "hearsStranger" | "uptime"> {
  const { ring, view } = node
  const hasJoiner = [...(ring?.incarnations ?? [])].some(([id, each]) => view?.incarnations.get(id) !== each)
  return {
    forced: forceAtSite(node, now),
    hearsStranger: (node.forcedStranger ?? addedNodeOf(node)) && true,
    uptime: view !== undefined && hasJoiner ? millis(Math.floor(elapsed(node.runningSince, now))) : undefined,
  }
}

function forceAtSite(node: ServiceState, now: Instant): Report["forced"] {
  const { forced, self } = node
  if (forced?.force.site !== self.site) {
    const force = awaitedForce(node)
    return force?.site === self.site ? { force, age: millis(0), abstains: true } : undefined
  }
  // Without the anchor's report, the membership has its ordinary votes (SPEC FQ15).
  if (forced.uninformed.length > 0 || hasStoredEnd(node)) return undefined
  const age = millis(Math.floor(elapsed(forced.since, now)))
  return { force: forced.force, age, off: unheardSinceForce(node) }
}

/** Whether this anchor has received the end of its force, which others may have delivered. */
function hasStoredEnd({ forced, self, durable: { state } }: ServiceState): boolean {
  const { id, outcome } = state.pastForce ?? {}
  return forced?.force.anchor === self.id && id === forced.force.id && outcome === "completed"
}

/**
 * The members whose votes do not count, because a force or an unknown node may be acting (SPEC FQ14, FQ18,
 * LC32).
 */
export function abstainersIn(node: ServiceState, reports: Reports): readonly NodeId[] {
  // Older members know no abstention, and all members must count alike. `adoptForce` makes up for that.
  if (ringVersion(node) < abstainsForAnchor) return []
  return [...reports].flatMap(([id, { forced, hearsStranger }]) =>
    forced?.abstains === true || hearsStranger === true ? [id] : [],
  )
}

/** The force under which the membership acts, or `yields` if a member obeys one whose anchor is absent. */
export function adoptForce(step: ServiceStep, reports: Reports): Force | "yields" | undefined {
  const { node, now } = step
  if (node.forced?.undoneBy !== undefined) return "yields"
  if (hasStoredEnd(node)) closeForce(step)
  const anchored = [...reports].find(([id, { forced }]) => forced?.force.anchor === id)?.[1].forced
  if (!anchored) {
    const abstainers = abstainersIn(node, reports)
    const isOrphaned = [...reports].some(
      ([id, { forced }]) =>
        forced && !reports.has(forced.force.anchor) && !(forced.abstains && abstainers.includes(id)),
    )
    return isOrphaned ? "yields" : undefined
  }
  const { force, age } = anchored
  if (node.forced?.force.id !== force.id) hold(step, force, instant(now - age))
  storeOpenForce(step, force)
  updateHeld(node, { unmet: node.forced?.unmet.filter((id) => !reports.has(id)) ?? [] })
  if (isFirstUnder(force, reports)) leapTickets(step, force)
  return force
}

function isFirstUnder(force: Force, reports: Reports): boolean {
  const anchor = reports.get(force.anchor)
  // An anchor of 0.4.0 keeps no force in its state.
  return anchor?.forced?.off === undefined
    ? [...reports.values()].every(({ ordered }) => ordered.voiceEpoch < force.epoch)
    : anchor.ordered.force?.id !== force.id
}

/**
 * The state of a new membership. If it is forced, its state is newer than any that absent nodes or the memo
 * have (SPEC FQ3), and has only what the operator has said for this very force (SPEC FQ2, FQ10).
 */
export function underForce(merged: OrderedState, force: Force | undefined, reports: Reports): OrderedState {
  const { force: _, ...state } = merged
  if (force === undefined) return state
  const voiceEpoch = maxEpoch(state.voiceEpoch, force.epoch)
  const number = { ...state.number, voice: voiceEpoch }
  const isFirst = isFirstUnder(force, reports)
  const services = isFirst ? state.services.map(({ lossAccepted: _, ...record }) => record) : state.services
  // Only the anchor was in every forced membership, so only its list shows all nodes that have returned.
  const ofAnchor = reports.get(force.anchor)
  const last = ofAnchor?.forced?.off && ofAnchor.ordered.force?.off
  const isUnheard = (id: NodeId) =>
    [...reports.values()].every(
      ({ forced }) => forced?.force.id !== force.id || (forced.off?.includes(id) ?? true),
    )
  const off = (isFirst ? force.off : (last ?? [])).filter((id) => !reports.has(id) && isUnheard(id))
  return { ...state, services, force: { id: force.id, off }, voiceEpoch, number, changed: number }
}

function leapTickets({ node, now }: ServiceStep, force: Force): void {
  for (const state of node.tickets.values()) {
    if (holdsTicket(node, state, now)) continue
    const heardEpoch = forcedEpoch(highestEpoch(node, state), force.at)
    updateTicket(node, state.ticket, () => ({
      heardEpoch,
      epoch: epoch(0),
      holdOff: undefined,
      nextClaim: now,
    }))
  }
}

/**
 * Delays `activateAt` if all members have just started, and an absent or removed node may be forced. Members
 * that have all lost their records wait too, because the witness may show that their file is outdated
 * (SPEC LC7.6).
 */
export function afterColdWait(step: ServiceStep, reports: Reports, activateAt: Instant): Instant {
  const { node } = step
  for (const { uptime } of reports.values()) if (typeof uptime === "number") noteUptime(step, uptime)
  const isWhole = node.config.nodes.every(({ id, site }) => site !== node.self.site || reports.has(id))
  // Only a live change removes a node without its knowledge, and only such a change leaves a document.
  const mayHaveRemoved = node.configuration.document !== undefined && node.actedAt === undefined
  const mayBeOutdated =
    node.config.witness !== undefined && [...reports.values()].every(({ forgot }) => forgot === true)
  return (isWhole && !mayHaveRemoved && !mayBeOutdated) || ringVersion(node) < forcesQuorum
    ? activateAt
    : instant(Math.max(activateAt, coldUntil(node)))
}
