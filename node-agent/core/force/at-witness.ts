/**
 * Settles a forced quorum between two sides that reach the witness but not each other (SPEC FQ12).
 *
 * An operator has told one node, the *anchor*, that the absent nodes are off, and its membership acts without
 * their votes. If those nodes return behind a partition, the anchor's direct notices (`notices.ts`) do not
 * reach them, and they could get a second quorum with the witness's vote. So the forced side names the force
 * in its requests to the witness (*posts*), and the witness reports it in its replies to the others. A node
 * that learns of the force in this way does one of two things:
 *
 * - It *refutes* the force if it was never off: it or a fellow member was running before the force began, and
 *   it has been active with quorum since. The witness passes that on, and the forced side stops.
 * - Otherwise it gives up the witness's vote for tickets (the right to run services, as in Booth). At the
 *   anchor's site it also gives up that vote for the site's quorum.
 *
 * Both answers only take rights away, so a false report can stop services, but cannot give one a second
 * owner. This file cannot prevent an overlap, in which both sides act, and it does not end every one. An
 * unforced side that has its majorities without the witness continues, because a faulty witness must not be
 * able to stop a healthy cluster. Two sides that are both forced continue too. Such an overlap lasts until
 * the sides hear each other directly.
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

/** What a post says about a force: that this membership is forced, or that a force was refuted. */
export function forceToPost(node: ServiceState, now: Instant): Pick<Summary, "forced" | "refutes"> {
  const { forced } = node
  const { pastForce } = node.durable.state
  if (forced === undefined || !isForced(node))
    return pastForce?.outcome === "refuted" ? { refutes: pastForce.id } : {}
  const { id, anchor } = forced.force
  return { forced: { id, anchor, age_ms: millis(Math.floor(elapsed(forced.since, now))) } }
}

/**
 * Notes whether the witness is too old to relay a force, which the command that forces quorum checks
 * (`command.ts`). The answer is stored, because the witness may be unreachable by then.
 */
export function noteWitnessVersion(step: ServiceStep, reply: Reply): void {
  const isWitnessOlder = reply.relays_force ? undefined : true
  if (isWitnessOlder !== step.node.durable.state.isWitnessOlder) persist(step, { isWitnessOlder })
}

/** Applies what a reply of the trusted witness says about a force. */
export function onReportedForce(step: ServiceStep, { forced: reported }: Reply): void {
  const { node, now } = step
  // While `forcedBy` names the anchor, this node asks for no vote that the forced side may need. Each reply
  // decides that anew, so it ends when the witness no longer reports the force.
  noteForcedBy(node, undefined)
  if (reported === undefined) return
  const { id, anchor } = reported
  // A node of the other side has refuted the force. If this node obeys that force, it stops doing so.
  if (reported.refuted === true) return onForceOver(step, { id, outcome: "refuted" })
  const site = node.peers.get(anchor)?.node.site
  // The report is ignored if the anchor is this node or unknown, or if this node knows how the force ended.
  // It is also ignored while this node obeys any force. If it is the same one, the report is no news. If it
  // is another one, only direct notices decide between the two, and the header's limit applies until then.
  if (site === undefined || node.forced !== undefined || node.durable.state.pastForce?.id === id) return
  // The anchor is a member here or at a site that is heard, so its own notices arrive and decide.
  if (node.view?.members.includes(anchor) || isPresentElsewhere(node, anchor)) return
  // The reply does not list the nodes that the operator declared to be off. This node does not hear the
  // anchor, so it assumes that it is one of them.
  const force = { id, anchor, site, off: [node.self.id] }
  const since = instant(now - reported.age_ms)
  // This call decides whether this node was never off. If so, it stores the refutation and raises an alert,
  // and the next post tells the witness.
  if (outcomeOf(step, force, since) !== undefined) return postSoon(node)
  noteForcedBy(node, anchor)
  // This only raises an alert, if this node has acknowledged writes as a primary since the force began.
  reportWritesSince(step, force, since)
  // Only the coordinator (Pacemaker: DC) gives up the votes that were granted already.
  if (!isDriving(node)) return
  // The anchor is at this site, and this membership has the witness's vote for quorum (`voice`). Only a
  // membership that needs this vote claims it (`quorum-lease.ts`), so a majority never takes this branch. The
  // vote is valid for one ring only, so forming a new ring gives it up. The tickets need no release here,
  // because a membership without quorum can run no service under them.
  if (yieldsQuorumLease(node) && node.view?.voice.deadline !== undefined) {
    // This only raises an alert, if this node owns a service and has been active during the force.
    reportOverlap(step, force, since)
    return enterGather(step, "quorum-forced", undefined)
  }
  // Of the tickets that other sites may hold too, this site releases those that rest on the witness's vote.
  for (const state of sharedTickets(node)) {
    // The ticket is not held here, or the votes of sites are a majority without the witness.
    if (!holdsTicket(node, state, now) || (ticketOfSitesUntil(node, state) ?? now) > now) continue
    // Its release is under way already.
    if (!beginAct(node, `release:${state.ticket}:${state.epoch}`)) continue
    reportOverlap(step, force, since)
    // The release does not say that the services have stopped, so it spares the next holder no fencing.
    releaseTicket(step, state, { next: site, stopped: false })
  }
}
