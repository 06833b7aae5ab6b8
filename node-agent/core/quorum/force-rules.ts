/** How a forced quorum, or the possibility of one elsewhere, changes the votes of a membership (SPEC FQ). */

import { after, type Epoch, type Instant, millis, type Ticket } from "../../../protocol/units.ts"
import type { QuorumState } from "./state.ts"

/** A force raises epochs by this much, above all that the absent nodes may have reached (SPEC FQ3). */
export const epochLeap = 1024

/** The witness has not counted a leap, so claims name it. Far higher epochs are a faulty witness's. */
export function epochToExceed({ ordered: { voiceEpoch } }: QuorumState): { readonly above?: Epoch } {
  return voiceEpoch >= epochLeap && voiceEpoch < 2 ** 31 ? { above: voiceEpoch } : {}
}

export function isForced({ view }: Pick<QuorumState, "view">): boolean {
  return view?.isForced === true
}

/** Whether decisions need not be stored at other voters. That ends when the end of the force is ordered. */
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

export function coldUntil({ runningSince }: QuorumState): Instant {
  return after(runningSince, coldWait)
}

/** From when a cold membership may use the witness's vote. Undefined while the witness does not answer. */
export function coldClaimsFrom({ witness }: QuorumState): Instant | undefined {
  return witness.answersSince === undefined ? undefined : after(witness.answersSince, forcedPostWait)
}

/** Whether a cold membership has to do without the witness's vote for now (SPEC FQ6.2). */
export function mayBeForcedElsewhere(node: QuorumState, now: Instant): boolean {
  if (node.forced !== undefined) return false
  const from = coldClaimsFrom(node)
  return from === undefined || now < from
}

/** The membership needs the witness, and no member has had quorum since its agent started. */
export function isColdHalf({ view, ordered }: QuorumState): boolean {
  return view?.standing.kind === "needs-witness" && !view.asksWitness && ordered.number.ring === 0
}

/** The witness has reported a force at this site, so its quorum lease is left to the anchor (SPEC FQ12). */
export function yieldsQuorumLease({ witness: { forcedBy }, peers }: QuorumState): boolean {
  return forcedBy !== undefined && peers.get(forcedBy)?.sameSite === true
}
