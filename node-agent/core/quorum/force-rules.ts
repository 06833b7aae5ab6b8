/**
 * How a forced quorum, or the possibility of one elsewhere, changes the votes of a membership (SPEC FQ).
 *
 * An operator can tell one node, the *anchor*, that all absent nodes are off. A membership with the anchor is
 * then *forced*: it acts without their votes. `core/force/` begins and ends that. This file has the rules
 * that other layers ask for.
 *
 * The danger is that the absent nodes boot later and form a second quorum, alone or with the witness. So
 * nodes that have just started (they are *cold*) first give a forced node time to be heard, directly or
 * through the witness. A node that has heard of a force, and cannot show that it ran all along, *yields*: it
 * leaves the witness's vote and the tickets to the forced side. Waiting and yielding only withhold rights.
 * They cannot help if the forced side reaches neither those nodes nor a witness that they need. That risk is
 * the operator's (SPEC FQ11).
 *
 * `voiceEpoch` is the stored name of the quorum epoch, which orders the decisions of a site's memberships.
 * `node.forced` is the force that this node obeys, as the anchor or because it has yielded. A `view` is a
 * membership.
 */

import { after, type Epoch, type Instant, millis, type Ticket } from "../../../protocol/units.ts"
import type { QuorumState } from "./state.ts"

/**
 * A force raises epochs by this much, so that they exceed those that only the absent nodes know. This assumes
 * that the anchor has missed fewer grants than that (SPEC FQ3).
 */
export const epochLeap = 1024

/**
 * The witness knows nothing of a leap, so a claim names the epoch that the grant must exceed. An epoch below
 * one leap cannot come from a force. One far beyond any leap came from a faulty witness, and is not passed
 * on.
 */
export function epochToExceed({ ordered: { voiceEpoch } }: QuorumState): { readonly above?: Epoch } {
  return voiceEpoch >= epochLeap && voiceEpoch < 2 ** 31 ? { above: voiceEpoch } : {}
}

export function isForced({ view }: Pick<QuorumState, "view">): boolean {
  return view?.isForced === true
}

/**
 * Whether decisions take effect without being stored at the witness or other sites first. That ends as soon
 * as the end of the force is ordered, so that no decision slips in behind the last check (`force/end.ts`).
 */
export function decidesAlone({ view }: QuorumState): boolean {
  return view?.isForced === true && !view.underWay.has("unforce")
}

/** Whether this node leaves the ticket to another site, whose quorum is forced (SPEC FQ5). */
export function yieldsTicket({ forced, self, config }: QuorumState, ticket: Ticket): boolean {
  if (forced === undefined || forced.force.site === self.site) return false
  return config.tickets.some(({ name, sites }) => name === ticket && sites.includes(forced.force.site))
}

/** Time between the posts of a forced membership that gets no answer. */
export const forcedPostInterval = millis(800)

/** Time in which a forced membership gets a post to a witness that has come back. */
const forcedPostWait = millis(forcedPostInterval + 500)

/** Time after a start in which a forced node can make itself heard: three hellos (SPEC FQ6). */
export const coldWait = millis(1_500)

/**
 * Before this instant, a membership that lacks a node of its site does not act. `runningSince` is the
 * earliest start of an agent that this node has shared a membership with, or its own.
 */
export function coldUntil({ runningSince }: QuorumState): Instant {
  return after(runningSince, coldWait)
}

/**
 * From when a cold membership may use the witness's vote. Undefined while the witness does not answer. The
 * wait counts from the first answer, because a witness that has just come back may not know of a force yet.
 */
export function coldClaimsFrom({ witness }: QuorumState): Instant | undefined {
  return witness.answersSince === undefined ? undefined : after(witness.answersSince, forcedPostWait)
}

/** Whether a cold membership has to do without the witness's vote for now (SPEC FQ6.2). */
export function mayBeForcedElsewhere(node: QuorumState, now: Instant): boolean {
  // This node obeys a force already, so there is nothing to wait for. Without the anchor it has no quorum at
  // the forced site, and at another site it leaves that site the tickets.
  if (node.forced !== undefined) return false
  const from = coldClaimsFrom(node)
  return from === undefined || now < from
}

/**
 * The membership is too small for quorum without the witness, and no member has had quorum since its agent
 * started, so the agreed state (`ordered`) still has ring number 0. A whole site that needs the witness only
 * after a loss of stored state (`asksWitness`) has no absent node to wait for.
 */
export function isColdHalf({ view, ordered }: QuorumState): boolean {
  return view?.standing.kind === "needs-witness" && !view.asksWitness && ordered.number.ring === 0
}

/** The witness has reported a force at this site, so its quorum lease is left to the anchor (SPEC FQ12). */
export function yieldsQuorumLease({ witness: { forcedBy }, peers }: QuorumState): boolean {
  return forcedBy !== undefined && peers.get(forcedBy)?.sameSite === true
}
