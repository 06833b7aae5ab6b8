/**
 * Chooses the TTL that a site asks for when it needs the witness's vote (SPEC W31).
 *
 * A site *needs* that vote while it cannot have quorum or a ticket without it. If the holder of the vote is
 * lost, its successor has to wait for the TTL to pass. If the witness is lost, the holder can continue only
 * for the TTL. Faults come in bursts, so a site that has just begun to need the witness asks for a brief TTL,
 * in case it fails next. A lasting need gets the full TTL (stored as `voiceTtl`), which outlasts an outage of
 * the witness and takes fewer requests ("posts").
 *
 * A brief TTL is safe because holder and rival count the same time. The holder uses the TTL in the witness's
 * answer, and a rival that in the witness's entry for the lease. A brief renewal never shortens an entry, so
 * no earlier deadline outlasts it. A new grant can shorten it in one case: a site's new membership takes over
 * the quorum vote of its old one without a wait. `nextTtl` sets a minimum for that case.
 *
 * `mandate` is the name under which a ticket's claim is sent. The other claims are for a site's quorum. A
 * vote with a TTL of `restTtl` (1 ms) is "idle": nobody relies on it or waits for it. Any other vote is
 * "awake".
 */

import { briefTtl } from "../../../protocol/configuration/checks/timings.ts"
import { elapsed, type Instant, type Millis, millis, type Ticket } from "../../../protocol/units.ts"
import { type LeaseClaim, restTtl, ticketLease } from "../../../protocol/witness/lease.ts"
import { waitedOut } from "../quorum/watch.ts"
import { coordinatorUplink, noteNeed } from "../quorum/witness-state.ts"
import type { TicketsState, TicketsStep } from "./state.ts"
import { witnessVoter } from "./votes.ts"

/** Adds the brief TTL to the claims of a post that is being sent. Also records the need that they show. */
export function withBriefTtl(
  { node, now }: TicketsStep,
  claims: readonly LeaseClaim[],
): readonly LeaseClaim[] {
  if (!claims.some((claim) => mayBeBrief(node, claim))) return claims
  const brief = nextTtl(node, now)
  noteNeed(node, neededFor(node, now), now)
  if (brief >= node.config.timings.voiceTtl) return claims
  return claims.map((claim) => (mayBeBrief(node, claim) ? { ...claim, brief } : claim))
}

function mayBeBrief({ config }: TicketsState, claim: LeaseClaim): boolean {
  // The claim asks for no vote to rely on.
  if (claim.kind === "release" || claim.ttl <= restTtl) return false
  // By default only votes for tickets are brief. The operator can include quorum votes, or exclude all.
  const setting = config.witness?.briefVotes
  return claim.kind === "mandate" ? setting !== "never" : setting === "always"
}

function nextTtl(node: TicketsState, now: Instant): Millis {
  const { timings } = node.config
  const { interval, roundTrips = [0], shedding } = node.witness
  // The need has lasted, or the witness is short of quota (`shedding`) and needs fewer posts.
  if (isNeedLasting(node, now) || shedding !== undefined) return timings.voiceTtl
  // When a new membership takes over the quorum vote, the old members may still count the vote by its longer
  // TTL. But they also need their *ring lease*, which only a token rotation through all of them extends, and
  // that has stopped. So the brief TTL must cover the longest ring lease in use, or a rival could wait out
  // the shortened entry while they still act (SPEC W31.4).
  const lease = millis(Math.max(timings.lease, node.configuration.longest.lease))
  // A renewal has to quote the previous reply (SPEC W4), so a slow witness needs a longer TTL.
  return briefTtl({ ...timings, lease }, Math.max(interval, 2 * Math.min(...roundTrips)))
}

export function isNeedLasting(node: TicketsState, now: Instant): boolean {
  return neededFor(node, now) >= node.config.timings.voiceTtl
}

/**
 * For how long the witness has been needed. Needs add up until a full TTL passes without one, so a WAN that
 * flaps all day is a lasting need. The time since the last claim counts for at most one brief TTL.
 */
function neededFor({ config: { timings }, witness: { need } }: TicketsState, now: Instant): Millis {
  if (need === undefined || elapsed(need.at, now) >= timings.voiceTtl) return millis(0)
  return millis(Math.min(timings.voiceTtl, need.total + Math.min(elapsed(need.at, now), briefTtl(timings))))
}

/** A node is shutting down. That is no burst of faults, so the need that follows gets the full TTL. */
export function notePlannedNeed({ node, now }: TicketsStep): void {
  noteNeed(node, node.config.timings.voiceTtl, now)
}

/** The TTL of a vote that is awake; the full one if this node cannot tell. For display only. */
export function awakeTtl(node: TicketsState, ticket: Ticket, now: Instant): Millis {
  const { timings } = node.config
  const watch = node.witness.watches.get(ticketLease(ticket))
  // A claim whose answer is missing may have made the entry longer.
  if (watch === undefined || coordinatorUplink(node) !== "ok") return timings.voiceTtl
  const next = nextTtl(node, now)
  if (watch.lease !== undefined) {
    const isCurrent = watch.lease.ttl > restTtl && waitedOut(node, watch.lease.name, now) === undefined
    return isCurrent ? millis(Math.max(watch.lease.ttl, next)) : timings.voiceTtl
  }
  // A member that does not post sees no TTL. But the ring's token brings each renewal together with the
  // vote's deadline. The vote was brief if it is still valid, was not dropped since that renewal was seen,
  // and ends within a brief TTL of it.
  const { votes, droppedAt } = node.tickets.get(ticket) ?? {}
  const until = votes?.get(witnessVoter)?.until
  const isIntact = until !== undefined && until > now && (droppedAt === undefined || droppedAt < watch.since)
  return isIntact && elapsed(watch.since, until) <= next ? next : timings.voiceTtl
}
