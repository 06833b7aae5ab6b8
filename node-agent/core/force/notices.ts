/**
 * How a force spreads, and which side continues when the absent nodes are heard again (SPEC FQ4, FQ5, FQ7).
 * Each node that obeys a force sends notices of it. A peer answers with the same notice, or with its outcome.
 */

import { after, elapsed, epoch, type Instant, instant, millis, type NodeId } from "../../../protocol/units.ts"
import { forcesQuorum } from "../../../protocol/version.ts"
import { versionWith } from "../link/session.ts"
import type { SiteMessage } from "../link/site-messages.ts"
import { isForced, yieldsTicket } from "../quorum/force-rules.ts"
import { hasQuorum } from "../quorum/rights.ts"
import { enterGather } from "../ring/membership.ts"
import { giveUp, isFollowed } from "../service/activations.ts"
import type { ServiceState, ServiceStep } from "../service/state.ts"
import { hold, noteActing, updateHeld } from "../step/force-changes.ts"
import type { Force, PastForce } from "../step/force-state.ts"
import { nameOf, persist } from "../step/step.ts"
import { holderHeard } from "../ticket/reports/status.ts"
import { boundTo, updateTicket } from "../ticket/site-vote.ts"
import { holdsTicket, isForeignTicket } from "../ticket/votes.ts"
import { completeIfDue, dropForce, sharedTickets } from "./end.ts"
import {
  announceOverlap,
  raiseOverlap,
  repeatForceNews,
  reportWritesSince,
  sendForceMessage,
} from "./overlap.ts"

type Notice = SiteMessage & { readonly kind: "force" }

const noticeInterval = millis(250)

/** In ms. A notice may wait this long, for example for ARP, and the force then seems younger than it is. */
const delayMax = 3_000

type Assertion = Omit<Force, "epoch" | "at">

/** Called in each step. */
export function tickForce(step: ServiceStep): void {
  const { node, now } = step
  const { forced } = node
  repeatForceNews(step)
  if (forced === undefined) return isActing(node, now) ? noteActing(step) : undefined
  if (forced.undoneBy !== undefined)
    return forced.undoneBy <= node.durable.written ? restart(step) : undefined
  completeIfDue(step)
  if (forced.nextNotice > now) return
  // An older agent cannot answer. The higher epochs prevail when it joins.
  const unmet = forced.unmet.filter((id) => (versionWith(node.sessions, id) ?? forcesQuorum) >= forcesQuorum)
  updateHeld(node, { unmet, nextNotice: after(now, noticeInterval) })
  for (const id of node.peers.keys()) sendNotice(step, id)
}

export function nextForceWork({ forced }: ServiceState): Instant | undefined {
  return forced?.undoneBy === undefined ? forced?.nextNotice : undefined
}

/** Whether this node's site may run services, or votes for a site that does. */
function isActing(node: ServiceState, now: Instant): boolean {
  if (!hasQuorum(node, now)) return false
  for (const state of node.tickets.values()) {
    if (isForeignTicket(node, state.ticket)) continue
    if (boundTo(state, now) !== undefined || holdsTicket(node, state, now)) return true
  }
  return false
}

export function sendNotice(step: ServiceStep, to: NodeId): void {
  const { forced } = step.node
  if (forced === undefined || forced.undoneBy !== undefined) return
  sendForceMessage(step, to, {
    kind: "force",
    force: forced.force,
    age: millis(Math.floor(elapsed(forced.since, step.now))),
  })
}

export function onNotice(step: ServiceStep, from: NodeId, { force, age }: Notice): void {
  const { node, now } = step
  if (node.forced?.undoneBy !== undefined) return
  if (node.forced?.force.id !== force.id) {
    const since = instant(now - age)
    const past = outcomeOf(step, force, since)
    if (past !== undefined) return sendForceMessage(step, from, { kind: "force-over", ...past })
    if (!mayYield(node, force, since)) return
    reportOverlap(step, force, since)
    if (force.off.includes(node.self.id)) reportWritesSince(step, force, since)
    obey(step, force, since)
  }
  const { unmet = [] } = node.forced ?? {}
  if (unmet.includes(from)) updateHeld(node, { unmet: unmet.filter((id) => id !== from) })
}

/** The outcome of a force that this node does not obey, if it knows or decides one. */
export function outcomeOf(
  step: ServiceStep,
  { id, anchor, site, off }: Assertion,
  since: Instant,
): PastForce | undefined {
  const { node } = step
  const { self, forced, runningSince, actedAt } = node
  const { pastForce } = node.durable.state
  if (pastForce?.id === id) return pastForce
  if (anchor === self.id) return { id, outcome: "lapsed" }
  const ranAllAlong = isForced(node)
    ? forced !== undefined && forced.since < since
    : off.includes(self.id) && runningSince < since && actedAt !== undefined && actedAt > since - delayMax
  if (!ranAllAlong) return undefined
  const refuted = { id, outcome: "refuted" } as const
  persist(step, { pastForce: refuted })
  const detail = `${self.name} was never off and continues; ${nameOf(node, anchor)} stops its services`
  raiseOverlap(step, { id, site, detail })
  return refuted
}

function mayYield(node: ServiceState, { site }: Force, since: Instant): boolean {
  // The operator has repeated the command, because the first anchor is lost.
  if (node.forced !== undefined) return !isForced(node) && node.forced.since < since
  // The holder decides. This site would otherwise pass the forced epochs on to it.
  return sharedTickets(node).every((state) => (holderHeard(node, state) ?? site) === site)
}

export function reportOverlap(step: ServiceStep, { id, site, anchor, off }: Assertion, since: Instant): void {
  const { node } = step
  if (!off.includes(node.self.id) || (node.actedAt ?? since) <= since || !step.above.isOwner(node)) return
  const detail = `${node.self.name} started services before it heard of ${nameOf(node, anchor)}, and now yields`
  announceOverlap(step, { id, site, detail })
}

/** At the forced site, the next membership is forced if it has the anchor, and otherwise has no quorum. */
export function obey(step: ServiceStep, force: Force, since: Instant): void {
  hold(step, force, since)
  // The force may end before the votes for this site do, and they must not count again then.
  for (const { ticket, epoch: at, givenUp } of sharedTickets(step.node))
    if (yieldsTicket(step.node, ticket) && at > givenUp)
      updateTicket(step.node, ticket, () => ({ epoch: epoch(0), givenUp: at }))
  if (force.site === step.node.self.site) enterGather(step, "quorum-forced", undefined)
}

export function onForceOver(step: ServiceStep, { id, outcome }: PastForce): void {
  const { node } = step
  const { forced, self } = node
  if (forced?.force.id !== id || forced.undoneBy !== undefined) return
  const isHere = forced.force.site === self.site
  if (outcome === "completed" || !isHere) {
    // The members of a forced membership get the end in order.
    if (isForced(node)) return
    dropForce(step, outcome)
    return isHere ? enterGather(step, "force-ended", undefined) : undefined
  }
  for (const peer of node.peers.keys()) sendForceMessage(step, peer, { kind: "force-over", id, outcome })
  for (const activation of node.activations.values())
    if (isFollowed(activation)) giveUp(step, activation, `the forced quorum is ${outcome}`)
  const undoneBy = persist(step, { pastForce: { id, outcome } })
  updateHeld(node, { undoneBy, unmet: [...node.peers.keys()] })
  enterGather(step, "force-ended", undefined)
}

/** A start undoes the force in the record, and leaves nothing of it in memory (SPEC FQ8). */
function restart({ node: { config, configuration, activations, control }, effects }: ServiceStep): void {
  if (control === "present" && [...activations.values()].some(({ phase }) => phase === "stopping")) return
  const document = configuration.document ?? configuration.fileDocument ?? ""
  effects.push({ kind: "exit", reason: "the forced quorum is undone", next: { config, document } })
}
