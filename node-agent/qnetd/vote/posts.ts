/**
 * Posts to the witness: their schedule, their claims, and the handling of replies (SPEC QD3, QD4, QD8). Pure.
 */

import {
  after,
  elapsed,
  type Instant,
  latest,
  type Millis,
  millis,
  nodeId,
  sameRing,
  stretched,
} from "../../../protocol/units.ts"
import {
  isOlderTag,
  type LeaseAnswer,
  type LeaseClaim,
  type LeaseSummary,
  quorumLease,
  sameHolder,
  sameTag,
} from "../../../protocol/witness/lease.ts"
import type { Reply, Summary } from "../../../protocol/witness/summaries.ts"
import { isHolding } from "./decision.ts"
import { ageOf, needsLease, noteAgreement, type Proposal, proposalOf, standingIn } from "./nodelist.ts"
import { hasTieBreaker, keepsVote, type Partition } from "./partition.ts"
import {
  postingNow,
  quietDefault,
  ringIdOf,
  type SentDocument,
  sameCorosyncRing,
  type VoteState,
} from "./state.ts"
import { isLeaseUsable, keptTtl, sharedTtl, ttlOf } from "./timing.ts"

/** An answer is used for this long, even if the post has been repeated meanwhile. */
const postTimeout = millis(10_000)
/** An unanswered post is repeated: while corosync waits, while the vote depends on it, and otherwise. */
const repeatAfter = { waiting: millis(1_000), urgent: millis(2_000), usual: millis(5_000) }
/** Proxmox resets a node that has had no quorum for this long. Until then, a takeover is urgent. */
const watchdog = millis(60_000)
const pollEvery = { urgent: millis(2_000), usual: millis(10_000) }
const renewalGapMin = millis(1_000)
const retryFirst = millis(500)
const retryMaxWhenNeeded = millis(2_000)
/** Documents that may still be answered. */
const sentMax = 8
/** By then a partition that gets the vote has reported that to the witness. */
const speakingAfter = millis(10_000)

/** When the next post is due. */
export function postAt({ outstanding, nextPost }: VoteState): Instant {
  return outstanding?.repeatAt ?? nextPost
}

export interface Post {
  readonly post: number
  readonly summary: Summary
  /** The host adds it to the summary as a registration, because that needs the keys of the nodes. */
  readonly proposal: Proposal | undefined
  readonly timeout: Instant
}

export function post(state: VoteState, now: Instant): { readonly state: VoteState; readonly effect: Post } {
  const number = state.counter + 1
  const claim = claimOf(state, now)
  const proposal = proposalOf(state)
  const claimed = claim?.kind === "voice" ? state.partition?.ring : undefined
  const timeout = after(now, postTimeout)
  const first = state.outstanding?.first ?? number
  const outstanding = { first, post: number, repeatAt: after(now, repeatAfterOf(state, now)) }
  const sent = new Map([...state.sent].slice(1 - sentMax))
  sent.set(number, {
    at: now,
    claimed,
    ttl: ttlOf(state.partition?.members.length ?? 1, state.options.unheard),
    isRelease: claim?.kind === "release",
    isProposal: proposal !== undefined,
  })
  return {
    state: { ...state, counter: number, sent, outstanding, unansweredSince: state.unansweredSince ?? now },
    effect: { post: number, summary: summaryOf(state, number, { claim, proposal }, now), proposal, timeout },
  }
}

function repeatAfterOf(state: VoteState, now: Instant): Millis {
  const { partition, decision } = state
  // The host reports the timeout first, and the next post follows after a backoff.
  if (partition === undefined || !needsLease(state, partition)) return millis(2 * postTimeout)
  if (decision === "undecided") return repeatAfter.waiting
  return isHolding(state, now) || isRingYoung(state, now) ? repeatAfter.urgent : repeatAfter.usual
}

function isRingYoung({ ringSince }: VoteState, now: Instant): boolean {
  return elapsed(ringSince, now) < watchdog
}

function isAwaited({ outstanding }: VoteState, post: number): boolean {
  return outstanding !== undefined && post >= outstanding.first
}

export function noteFailure(state: VoteState, failed: number, reason: string, now: Instant): VoteState {
  if (!isAwaited(state, failed)) return state
  // A repetition is on its way. If it has overtaken this post, nothing is wrong.
  const isOvertaken = reason === "counter-not-rising" || reason === "refused:counter-not-rising"
  if (state.outstanding?.post !== failed) return isOvertaken ? state : { ...state, trouble: reason }
  const isUnregistered = state.isUnregistered || reason === "refused:unknown-key"
  // A deleted node that is left running must not use up the quota.
  const isNeeded = !isUnregistered && state.partition !== undefined && needsLease(state, state.partition)
  const backoff = Math.min(retryFirst * 2 ** state.failures, intervalOf(state, now))
  const wait = isNeeded ? Math.min(backoff, retryMaxWhenNeeded) : backoff
  const nextPost = after(now, millis(wait))
  const failures = state.failures + 1
  return { ...state, outstanding: undefined, failures, trouble: reason, nextPost, isUnregistered }
}

export function noteReply(state: VoteState, reply: Reply, now: Instant): VoteState {
  const document = state.sent.get(reply.counter)
  const { node, incarnation, witness } = state.options
  if (document === undefined || reply.node !== node || reply.incarnation !== incarnation) return state
  if (reply.witness !== witness) return noteFailure(state, reply.counter, "another-witness", now)
  const [answer] = reply.answers
  const noted = noteAnswer(noteLease(state, document, reply, now), document, answer)
  const { configuration = state.configuration, quiet = quietDefault } = reply
  const heard = { ...noted, quiet, answeredAt: now, unansweredSince: undefined }
  if (!isAwaited(state, reply.counter)) return heard
  const answered = noteAgreement({ ...heard, configuration, isUnregistered: false })
  const isOtherVersion = configuration.version !== state.configuration.version
  const isFailure = answer?.kind === "refused" && !isFinal(answer.reason)
  if (isFailure && !isOtherVersion) return noteFailure(answered, reply.counter, answer.reason, now)
  const next = { ...answered, outstanding: undefined, failures: 0, trouble: undefined }
  const isToRelease = !document.isRelease && releaseOf(next) !== undefined
  const isToPropose = !document.isProposal && proposalOf(next) !== undefined
  // What the node may claim depends on the witness's `nodelist`.
  const isToClaim = isOtherVersion && (isFailure || answer === undefined) && claimOf(next, now) !== undefined
  // The witness repeated its answer to an earlier incarnation. A claim with the tag gets its own lease.
  const isToRepeat = answer?.kind === "repeated" && !isHolding(next, now)
  return isToRelease || isToRepeat || isToPropose || isToClaim
    ? postingNow(next, now)
    : { ...next, nextPost: after(now, intervalOf(next, now)) }
}

/** Another partition has or is getting the vote. Any other refusal concerns the document, and is retried. */
function isFinal(reason: Extract<LeaseAnswer, { kind: "refused" }>["reason"]): boolean {
  return [
    "lost-arbitration",
    "no-former-member",
    "ring-sequence-not-greater",
    "not-waited",
    "epoch-mismatch",
    "not-the-holder",
  ].includes(reason)
}

function noteLease(state: VoteState, document: SentDocument, reply: Reply, now: Instant): VoteState {
  const lease = reply.leases.find(({ name }) => name === quorumLease(state.options.site))
  const { seen } = state
  const isKnown = seen !== undefined && lease !== undefined && sameTag(seen, lease)
  if (lease === undefined || (isKnown && sameHolder(seen.holder, lease.holder))) return state
  if (seen === undefined || isOlderTag(seen, lease)) return { ...state, seen: { ...lease, since: now } }
  // An answer that arrives out of order says nothing about the witness.
  if (document.at < seen.since) return state
  return {
    ...state,
    seen: { ...lease, since: now },
    claimFrom: after(now, outlasting(state, longestTtl(state, seen))),
  }
}

/** A lease that the witness has forgotten may be longer than the last one that this node saw. */
function longestTtl({ options }: VoteState, { ttl }: LeaseSummary): Millis {
  return millis(Math.max(ttl, sharedTtl, ttlOf(1, options.unheard)))
}

function noteAnswer(state: VoteState, document: SentDocument, answer: LeaseAnswer | undefined): VoteState {
  const { ring, options } = state
  const isForThisRing =
    ring !== undefined && document.claimed !== undefined && sameCorosyncRing(ring, document.claimed)
  if (answer === undefined || !isForThisRing) return state
  if (answer.kind === "refused") return isFinal(answer.reason) ? { ...state, isRefused: true } : state
  if (answer.kind === "released") return state
  // The lease is measured from the first transmission of the claim that the witness names, whichever reply
  // reports it.
  const { node, incarnation, counter } = answer.claim
  const claim = state.sent.get(counter)
  const isOwn = node === options.node && incarnation === options.incarnation
  if (!isOwn || claim?.claimed === undefined || !sameCorosyncRing(claim.claimed, ring)) return state
  // The duration that marks a kept vote gives no more time, because the next claim may be a shorter one.
  const ttl = answer.ttl < keptTtl ? answer.ttl : claim.ttl
  const until = after(claim.at, millis(ttl - options.unheard))
  return { ...state, leaseUntil: latest(state.leaseUntil, until), isRefused: false }
}

/** Time from an answered post to the next one. */
function intervalOf(state: VoteState, now: Instant): Millis {
  const { partition, options, seen, quiet, leaseUntil } = state
  if (partition === undefined || !needsLease(state, partition)) return millis(Math.max(quiet, renewalGapMin))
  if (leaseUntil !== undefined && isHolding(state, now)) {
    const term = ttlOf(partition.members.length, options.unheard) - options.unheard
    return millis(Math.max(elapsed(now, leaseUntil) - (2 * term) / 3, renewalGapMin))
  }
  // The wait for a lease starts when its last tag is seen, so each poll that comes late delays a takeover.
  const poll = isRingYoung(state, now) ? pollEvery.urgent : pollEvery.usual
  const waited = seen && after(seen.since, outlasting(state, seen.ttl))
  return waited !== undefined && waited > now ? millis(Math.min(poll, elapsed(now, waited))) : poll
}

function outlasting({ options }: VoteState, ttl: Millis): Millis {
  return stretched(ttl, options.rho)
}

function claimOf(state: VoteState, now: Instant): LeaseClaim | undefined {
  const { partition, claimFrom, seen, options } = state
  if (partition === undefined) return undefined
  if (ageOf(state, partition) === "older") return undefined
  if (!needsLease(state, partition)) return releaseOf(state)
  // A lease that gives no vote would only keep it from other partitions.
  if (!isLeaseUsable(partition.members.length, options.unheard)) return undefined
  if (claimFrom !== undefined && now < claimFrom && !isHolding(state, now)) return undefined
  return {
    kind: "voice",
    name: quorumLease(options.site),
    ring: ringIdOf(partition.ring),
    members: partition.members.map(nodeId),
    votes: partition.members.length,
    ownsService: false,
    ttl: keepsVote(partition) ? keptTtl : ttlOf(partition.members.length, options.unheard),
    seen: seen && { epoch: seen.epoch, seq: seen.seq },
    waited: seen && { epoch: seen.epoch, seq: seen.seq, waited: waitedFor(partition, seen, now) },
    memo: undefined,
    partition: {
      heuristics: partition.heuristics,
      tieBreaker: hasTieBreaker(partition),
      watched: seen?.holder?.kind === "view" ? seen.holder.ring : undefined,
    },
  }
}

/** If a holder keeps the vote without this service, no wait proves that it has expired (SPEC QD14). */
function waitedFor(
  partition: Partition,
  { since, ttl }: NonNullable<VoteState["seen"]>,
  now: Instant,
): Millis {
  return keepsVote(partition) || ttl >= keptTtl ? millis(0) : elapsed(since, now)
}

/**
 * A partition that needs no vote releases the lease of a previous ring of this node (SPEC VL7), and the lease
 * that its own ring took to register its `nodelist`.
 */
function releaseOf(state: VoteState): LeaseClaim | undefined {
  const { partition, seen, options } = state
  if (partition === undefined || seen?.holder?.kind !== "view") return undefined
  const age = ageOf(state, partition)
  if (standingIn(state, partition) !== "majority" || age === "older" || age === "newer") return undefined
  const ring = ringIdOf(partition.ring)
  const { holder } = seen
  const isOwn = holder.ring.sequence < ring.sequence || sameRing(holder.ring, ring)
  if (!holder.members.includes(options.node) || !isOwn) return undefined
  const by = { kind: "view", ring, members: partition.members.map(nodeId), majorityAlone: true } as const
  return { kind: "release", name: quorumLease(options.site), epoch: seen.epoch, by, stopped: false }
}

interface Content {
  readonly claim: LeaseClaim | undefined
  readonly proposal: Proposal | undefined
}

function summaryOf(state: VoteState, counter: number, { claim, proposal }: Content, now: Instant): Summary {
  const { options, partition, seen, configuration } = state
  const { cluster, node, incarnation, witness, site } = options
  const { version, checksum } = proposal ?? configuration
  return {
    cluster,
    node,
    incarnation,
    counter,
    machine: options.machine,
    challenge: witness,
    site,
    configuration: { version, checksum, active: configuration.version },
    view: partition && { ring: ringIdOf(partition.ring), members: partition.members.map(nodeId) },
    state: {
      voice: hasQuorum(state) ? "held" : "not-held",
      tickets: [],
      nodes: partition !== undefined && maySpeak(state, now) ? nodesOf(partition) : [],
      services: [],
      posting: "each",
    },
    events: [],
    highest: seen === undefined ? [] : [{ name: seen.name, epoch: seen.epoch, seq: seen.seq }],
    claims: claim === undefined ? [] : [claim],
  }
}

/** Corosync keeps the previous ring's quorum state until it has processed the answer for the new ring. */
export function hasQuorum({ quorate, decision, isQuorumCurrent }: VoteState): boolean {
  return quorate && (decision === "ack" || (decision === "nack" && isQuorumCurrent))
}

/** When a ring splits, the partition that gets the vote is the first to report which nodes are down. */
function maySpeak({ decision, ringSince }: VoteState, now: Instant): boolean {
  return decision === "ack" || elapsed(ringSince, now) >= speakingAfter
}

function nodesOf({ configured, members }: Partition): Summary["state"]["nodes"] {
  return configured.map((node) => ({ node: nodeId(node), state: members.includes(node) ? "alive" : "down" }))
}
