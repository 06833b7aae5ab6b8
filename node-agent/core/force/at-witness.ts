/**
 * Two sides that reach only the witness decide through it which one continues (SPEC FQ12). The witness is not
 * trusted, so its word stops only a forced side, or one that depends on its vote.
 */

import { elapsed, type Instant, instant, millis } from "../../../protocol/units.ts"
import type { Reply, Summary } from "../../../protocol/witness/summaries.ts"
import { isForced, yieldsQuorumLease } from "../quorum/force-rules.ts"
import { beginAct, isDriving } from "../quorum/view.ts"
import { noteForcedBy, postSoon } from "../quorum/witness-state.ts"
import { enterGather } from "../ring/membership.ts"
import type { ServiceState, ServiceStep } from "../service/state.ts"
import { persist } from "../step/step.ts"
import { isPresentElsewhere } from "../ticket/in-sync-sites.ts"
import { releaseTicket } from "../ticket/ticket-lease.ts"
import { holdsTicket, ticketOfSitesUntil } from "../ticket/votes.ts"
import { sharedTickets } from "./end.ts"
import { onForceOver, outcomeOf, reportOverlap } from "./notices.ts"
import { reportWritesSince } from "./overlap.ts"

export function forceToPost(node: ServiceState, now: Instant): Pick<Summary, "forced" | "refutes"> {
  const { forced } = node
  const { pastForce } = node.durable.state
  if (forced === undefined || !isForced(node))
    return pastForce?.outcome === "refuted" ? { refutes: pastForce.id } : {}
  const { id, anchor } = forced.force
  return { forced: { id, anchor, age_ms: millis(Math.floor(elapsed(forced.since, now))) } }
}

/** It is stored, because the witness cannot be asked in an emergency. */
export function noteWitnessVersion(step: ServiceStep, reply: Reply): void {
  const isWitnessOlder = reply.relays_force ? undefined : true
  if (isWitnessOlder !== step.node.durable.state.isWitnessOlder) persist(step, { isWitnessOlder })
}

export function onReportedForce(step: ServiceStep, { forced: reported }: Reply): void {
  const { node, now } = step
  noteForcedBy(node, undefined)
  if (reported === undefined) return
  const { id, anchor } = reported
  if (reported.refuted === true) return onForceOver(step, { id, outcome: "refuted" })
  const site = node.peers.get(anchor)?.node.site
  if (site === undefined || node.forced !== undefined || node.durable.state.pastForce?.id === id) return
  if (node.view?.members.includes(anchor) || isPresentElsewhere(node, anchor)) return
  const force = { id, anchor, site, off: [node.self.id] }
  const since = instant(now - reported.age_ms)
  if (outcomeOf(step, force, since) !== undefined) return postSoon(node)
  noteForcedBy(node, anchor)
  reportWritesSince(step, force, since)
  if (!isDriving(node)) return
  if (yieldsQuorumLease(node) && node.view?.voice.deadline !== undefined) {
    reportOverlap(step, force, since)
    return enterGather(step, "quorum-forced", undefined)
  }
  for (const state of sharedTickets(node)) {
    if (!holdsTicket(node, state, now) || (ticketOfSitesUntil(node, state) ?? now) > now) continue
    if (!beginAct(node, `release:${state.ticket}:${state.epoch}`)) continue
    reportOverlap(step, force, since)
    releaseTicket(step, state, { next: site, stopped: false })
  }
}
