/**
 * Decides on one Corosync node whether corosync gets the vote of its quorum device (SPEC QD). One pure
 * function: state, event, time -> state, effects. The host speaks corosync's protocol, posts the summaries
 * and keeps one timer.
 *
 *   undecided -- the witness's lease, and the wait of QD5 --> ack
 *   undecided -- a refusal, or no answer in time -----------> nack
 *   ack       -- the lease expires -------------------------> nack
 *   nack      -- the witness's lease -----------------------> ack
 *   any       -- a new ring that needs the witness ---------> undecided
 *   any       -- any other new ring ------------------------> ack or nack, immediately
 *   ack       -- all nodes are members, the witness is away -> nack, until it answers
 */
import { assert, never } from "../../../protocol/assert.ts"
import type { Incarnation, Instant, Millis } from "../../../protocol/units.ts"
import { after, earliest, millis } from "../../../protocol/units.ts"
import type { Reply } from "../../../protocol/witness/summaries.ts"
import { decide, decisionFrom, isWithdrawn } from "./decision.ts"
import { checksumOf, needsLease, nodelistOf } from "./nodelist.ts"
import { keepsVote, type Partition } from "./partition.ts"
import { hasQuorum, noteFailure, noteReply, type Post, post, postAt } from "./posts.ts"
import { postingNow, sameCorosyncRing, type VoteState } from "./state.ts"

export type { Decision, VoteOptions, VoteState } from "./state.ts"

export type VoteEvent =
  /**
   * The corosync-qdevice of this node sent a membership, a list of configured nodes or the result of its
   * heuristics. The first event needs both lists.
   */
  | { readonly kind: "partition-reported"; readonly partition: Partition }
  /** Corosync reported whether this node is quorate. */
  | { readonly kind: "quorum-reported"; readonly quorate: boolean }
  /** The connection of corosync-qdevice ended. Corosync stops counting the vote automatically. */
  | { readonly kind: "device-lost" }
  | { readonly kind: "witness-replied"; readonly post: number; readonly reply: Reply }
  | { readonly kind: "witness-failed"; readonly post: number; readonly reason: string }
  /** A check that costs no quota found that the way to the witness broke, or works again. */
  | { readonly kind: "path-changed" }
  /** The host has stored a higher incarnation (SPEC QD15). */
  | { readonly kind: "incarnation-raised"; readonly incarnation: Incarnation }
  /** `quorum.device.timeout` may have changed. A lower value is ignored (SPEC QD19). */
  | { readonly kind: "timeout-read"; readonly unheard: Millis }
  | { readonly kind: "deadline-reached" }

export type VoteEffect =
  /** Must be followed by exactly one event, `witness-replied` or `witness-failed`, by `timeout`. */
  | ({ readonly kind: "post-summary" } & Post)
  /** Must reach Corosync immediately. Sent for each new ring and each later change. */
  | { readonly kind: "answer"; readonly ring: Partition["ring"]; readonly vote: "ack" | "nack" }

export { startVote } from "./state.ts"

export interface VoteStep {
  readonly state: VoteState
  readonly effects: readonly VoteEffect[]
}

export function step(before: VoteState, event: VoteEvent, now: Instant): VoteStep {
  const decided = decide(withoutSpareLease(noted(before, event, now)), now)
  // Operators are notified immediately which partition continues.
  const isWinner = decided.decision === "ack" && before.decision !== "ack" && !isWithdrawn(before)
  const state = isWinner ? postingNow(decided, now) : decided
  const effects: VoteEffect[] = []
  if (state.partition !== undefined && state.decision !== "undecided" && isNews(before, state))
    effects.push({ kind: "answer", ring: state.partition.ring, vote: state.decision })
  if (now < postAt(state)) return { state, effects }
  const posted = post(state, now)
  return { state: posted.state, effects: [...effects, { kind: "post-summary", ...posted.effect }] }
}

/** When `deadline-reached` is due. Earlier and later wake-ups are harmless. */
export function nextDeadline(state: VoteState): Instant | undefined {
  return earliest(postAt(state), decisionFrom(state))
}

function noted(state: VoteState, event: VoteEvent, now: Instant): VoteState {
  switch (event.kind) {
    case "partition-reported":
      return notePartition(state, event.partition, now)
    case "quorum-reported":
      return noteQuorum(state, event.quorate, now)
    case "device-lost":
      return postingNow({ ...state, partition: undefined, quorate: false }, now)
    case "witness-replied":
      return noteReply(state, event.reply, now)
    case "witness-failed":
      return noteFailure(state, event.post, event.reason, now)
    case "path-changed":
      return postingNow(state, now)
    case "incarnation-raised": {
      const options = { ...state.options, incarnation: event.incarnation }
      return postingNow({ ...state, options, failures: 0 }, now)
    }
    case "timeout-read":
      return noteTimeout(state, event.unheard, now)
    case "deadline-reached":
      return state
    default:
      return never(event)
  }
}

/** The current lease was sized for the old timeout, so it ends earlier, and a longer one is claimed. */
function noteTimeout(state: VoteState, unheard: Millis, now: Instant): VoteState {
  const { options, leaseUntil: until } = state
  if (unheard <= options.unheard) return state
  const leaseUntil = until === undefined ? undefined : after(until, millis(options.unheard - unheard))
  return postingNow({ ...state, options: { ...options, unheard }, leaseUntil }, now)
}

function noteQuorum(state: VoteState, quorate: boolean, now: Instant): VoteState {
  const isVoteNeeded = state.isVoteNeeded || (!quorate && isWithdrawn(state))
  const reported = { ...state, quorate, isQuorumCurrent: true, isVoteNeeded }
  return hasQuorum(reported) === hasQuorum(state) ? reported : postingNow(reported, now)
}

/** A lease that the partition does not need is released, perhaps by another member. */
function withoutSpareLease(state: VoteState): VoteState {
  const { partition, leaseUntil } = state
  const isSpare = leaseUntil !== undefined && partition !== undefined && !needsLease(state, partition)
  return isSpare ? { ...state, leaseUntil: undefined } : state
}

function notePartition(state: VoteState, partition: Partition, now: Instant): VoteState {
  assert(partition.members.includes(partition.node), "a node is a member of its own partition")
  const reported = { ...state, partition }
  if (state.ring !== undefined && sameCorosyncRing(state.ring, partition.ring))
    return state.partition && isSameSetup(state.partition, partition) ? reported : postingNow(reported, now)
  // A new ring has no lease yet, and nothing known about the previous ring applies to it.
  const { ring } = partition
  const renewed = { ring, ringSince: now, leaseUntil: undefined, isRefused: false, failures: 0 }
  return postingNow({ ...reported, ...renewed, isQuorumCurrent: false, isVoteNeeded: false }, now)
}

function isSameSetup(a: Partition, b: Partition): boolean {
  const listOf = ({ configured, version }: Partition): string => checksumOf(nodelistOf(configured, version))
  const isSameMode =
    a.algorithm === b.algorithm &&
    keepsVote(a) === keepsVote(b) &&
    a.isKeepingUnlisted === b.isKeepingUnlisted
  return listOf(a) === listOf(b) && a.isOtherWitness === b.isOtherWitness && isSameMode
}

function isNews(before: VoteState, { partition, decision }: VoteState): boolean {
  if (before.partition === undefined || partition === undefined) return true
  return before.decision !== decision || !sameCorosyncRing(before.partition.ring, partition.ring)
}
