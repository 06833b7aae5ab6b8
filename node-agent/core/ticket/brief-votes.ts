/**
 * Brief votes (SPEC W31). Faults come in bursts, so a site that has just begun to need the witness asks for a
 * TTL that a successor can wait out quickly. A lasting need gets the full TTL, which outlasts an outage of
 * the witness and takes fewer posts.
 */
import { briefTtl } from "../../../protocol/configuration/checks/timings.ts"
import { elapsed, type Instant, type Millis, millis, type Ticket } from "../../../protocol/units.ts"
import { type LeaseClaim, restTtl, ticketLease } from "../../../protocol/witness/lease.ts"
import { waitedOut } from "../quorum/watch.ts"
import { coordinatorUplink, noteNeed } from "../quorum/witness-state.ts"
import type { TicketsState, TicketsStep } from "./state.ts"
import { witnessVoter } from "./votes.ts"

/** The claims of a post that is being sent. Also records the need that they show. */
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
  if (claim.kind === "release" || claim.ttl <= restTtl) return false
  const setting = config.witness?.briefVotes
  return claim.kind === "mandate" ? setting !== "never" : setting === "always"
}

function nextTtl(node: TicketsState, now: Instant): Millis {
  const { timings } = node.config
  const { interval, roundTrips = [0], shedding } = node.witness
  if (isNeedLasting(node, now) || shedding !== undefined) return timings.voiceTtl
  const lease = millis(Math.max(timings.lease, node.configuration.longest.lease))
  // A renewal needs the tag from the previous reply (SPEC W4), so a slow witness needs a longer TTL.
  return briefTtl({ ...timings, lease }, Math.max(interval, 2 * Math.min(...roundTrips)))
}

export function isNeedLasting(node: TicketsState, now: Instant): boolean {
  return neededFor(node, now) >= node.config.timings.voiceTtl
}

/** Needs add up until a whole TTL passes without one, so a WAN that flaps all day is a lasting need. */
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
  // The token carries no TTL, but it brings each tag together with the vote.
  const { votes, droppedAt } = node.tickets.get(ticket) ?? {}
  const until = votes?.get(witnessVoter)?.until
  const isIntact = until !== undefined && until > now && (droppedAt === undefined || droppedAt < watch.since)
  return isIntact && elapsed(watch.since, until) <= next ? next : timings.voiceTtl
}
