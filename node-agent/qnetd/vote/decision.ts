/** Whether corosync gets the vote now (SPEC QD2, QD4, QD5). Pure. */

import { after, earliest, type Instant, stretched } from "../../../protocol/units.ts"
import { standingIn } from "./nodelist.ts"
import { answerTimeout, type Decision, type VoteState } from "./state.ts"

export function decide(state: VoteState, now: Instant): VoteState {
  const decision = decisionAt(state, now)
  return decision === state.decision ? state : { ...state, decision }
}

function decisionAt(state: VoteState, now: Instant): Decision {
  const { partition, ringSince, isRefused } = state
  if (partition === undefined) return "undecided"
  const standing = standingIn(state, partition)
  if (standing !== "rival") return standing === "majority" ? "ack" : "nack"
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

/** When the decision changes without a new event. */
export function decisionFrom(state: VoteState): Instant | undefined {
  const { partition, decision, ringSince, leaseUntil } = state
  if (partition === undefined || standingIn(state, partition) !== "rival") return undefined
  if (decision === "ack") return leaseUntil
  if (leaseUntil !== undefined)
    return decision === "nack" ? undefined : earliest(mayActFrom(state), leaseUntil)
  return decision === "undecided" ? after(ringSince, answerTimeout) : undefined
}
