/** Whether corosync gets the vote now (SPEC QD2, QD4, QD5, QD17). Pure. */

import { after, earliest, type Instant, millis, stretched } from "../../../protocol/units.ts"
import { standingIn } from "./nodelist.ts"
import { isWhole, type Partition } from "./partition.ts"
import { answerTimeout, type Decision, type VoteState } from "./state.ts"

/** One lost post does not withdraw the vote. */
const withdrawalAfter = millis(20_000)
/** A service that the witness has never answered has no reason to expect an answer. */
const firstWithdrawalAfter = millis(3_000)

export function decide(state: VoteState, now: Instant): VoteState {
  const decision = decisionAt(state, now)
  return decision === state.decision ? state : { ...state, decision }
}

function decisionAt(state: VoteState, now: Instant): Decision {
  const { partition, ringSince, isRefused } = state
  if (partition === undefined) return "undecided"
  const standing = standingIn(state, partition)
  if (standing === "minority") return "nack"
  if (standing === "majority") return now >= (withdrawalAt(state, partition) ?? Infinity) ? "nack" : "ack"
  if (isHolding(state, now)) return now >= mayActFrom(state) ? "ack" : "undecided"
  return isRefused || now >= after(ringSince, answerTimeout) ? "nack" : "undecided"
}

export function isHolding({ leaseUntil }: VoteState, now: Instant): boolean {
  return leaseUntil !== undefined && now < leaseUntil
}

/** A node that was cut off has sent nack by then, if its ring changed at the same time as this one. */
function mayActFrom({ ringSince, options }: VoteState): Instant {
  return after(ringSince, stretched(answerTimeout, options.rho))
}

/** When a ring that does not need the vote stops showing it, unless the witness answers first. */
function withdrawalAt(state: VoteState, partition: Partition): Instant | undefined {
  const { unansweredSince, answeredAt, quorate, isVoteNeeded } = state
  const isSpare = isWhole(partition) && partition.isWholeQuorate && quorate && !isVoteNeeded
  if (!isSpare || unansweredSince === undefined) return undefined
  return after(unansweredSince, answeredAt === undefined ? firstWithdrawalAfter : withdrawalAfter)
}

/** Whether the vote is withheld only to show that the witness does not answer. */
export function isWithdrawn(state: VoteState): boolean {
  const { partition, decision } = state
  return decision === "nack" && partition !== undefined && standingIn(state, partition) === "majority"
}

/** When the decision changes without a new event. */
export function decisionFrom(state: VoteState): Instant | undefined {
  const { partition, decision, ringSince, leaseUntil } = state
  if (partition === undefined) return undefined
  if (standingIn(state, partition) !== "rival")
    return decision === "ack" ? withdrawalAt(state, partition) : undefined
  if (decision === "ack") return leaseUntil
  if (leaseUntil !== undefined)
    return decision === "nack" ? undefined : earliest(mayActFrom(state), leaseUntil)
  return decision === "undecided" ? after(ringSince, answerTimeout) : undefined
}
