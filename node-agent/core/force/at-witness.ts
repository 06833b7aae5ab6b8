/**
 * Settles a forced quorum between two sides that reach the witness but not each other (SPEC FQ12).
 *
 * An operator has told one node, the *anchor*, that the absent nodes are off, and its membership acts without
 * their votes. If those nodes return behind a partition, no direct notice (`notices.ts`) reaches them, and
 * they could get a second quorum with the witness's vote. So the forced side names the force in its posts,
 * and the witness repeats it in its replies. A node that learns of it decides as it would on a notice:
 *
 * - If it ran all along, it *refutes* the force. The witness passes that on, and the forced side stops.
 * - Otherwise it stops using the witness's vote, for its site's quorum or for tickets.
 *
 * No report gives a right without ordinary votes, so a false one cannot start a service. Nor can a report
 * stop an unforced side that has its majorities without the witness, because a faulty witness must not be
 * able to stop a healthy cluster. The price is that such a side continues beside the forced one until they
 * hear each other. `view.voice` is the stored name of the witness's vote for the site's quorum.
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
 * Notes whether the witness is too old to relay a force. That is stored, because the witness may be
 * unreachable when an operator needs the command.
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
  // The other side was running. If this node obeys that force, it ends here.
  if (reported.refuted === true) return onForceOver(step, { id, outcome: "refuted" })
  const site = node.peers.get(anchor)?.node.site
  // The anchor is no peer, this node obeys a force already, or it knows how this one ended.
  if (site === undefined || node.forced !== undefined || node.durable.state.pastForce?.id === id) return
  // The anchor is a member here or at a site that is heard, so its own notices arrive and decide.
  if (node.view?.members.includes(anchor) || isPresentElsewhere(node, anchor)) return
  // The reply does not list the named nodes. A node that does not hear the anchor takes itself to be one.
  const force = { id, anchor, site, off: [node.self.id] }
  const since = instant(now - reported.age_ms)
  // This node ran all along and refutes the force. The next post says so.
  if (outcomeOf(step, force, since) !== undefined) return postSoon(node)
  noteForcedBy(node, anchor)
  reportWritesSince(step, force, since)
  // Giving up votes is left to the coordinator.
  if (!isDriving(node)) return
  // The anchor is at this site, and this membership has the witness's vote. The vote is valid for one ring
  // only, so forming a new ring gives it up.
  if (yieldsQuorumLease(node) && node.view?.voice.deadline !== undefined) {
    reportOverlap(step, force, since)
    return enterGather(step, "quorum-forced", undefined)
  }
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
