/** Waits for a lease at the witness that its holder no longer renews (SPEC W11). They add to a failover. */
import { leaseRenewal } from "../configuration/checks/timings.ts"
import type { Timings } from "../configuration/cluster.ts"
import { stretched } from "../units.ts"
import { assumed } from "./durations.ts"

/** A claimant sees the last renewal with its own next post, and waits for TTL' from then on. */
export function leaseWait(timings: Timings): number {
  const post = Math.max(leaseRenewal(timings), timings.summaryInterval)
  return stretched(timings.voiceTtl, timings.rho) + post + assumed.witnessAnswer
}

/** What a vote that is awake adds to a takeover by another site, whose own vote expires meanwhile. */
export function awakeVoteWait(timings: Timings): number {
  const { voiceTtl, mandateTtl, wanSilent, rho } = timings
  const afterSilence = wanSilent + assumed.wanDelay + assumed.witnessAnswer + stretched(voiceTtl, rho)
  return Math.max(0, Math.max(leaseWait(timings), afterSilence) - stretched(mandateTtl, rho))
}
