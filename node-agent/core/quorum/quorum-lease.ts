/**
 * Claims, uses and releases the *quorum lease*: the witness's vote for a site (SPEC VL). In stored and sent
 * names it is called `voice`.
 *
 * A membership (a `view`) with too few votes for a majority needs the witness, as it would need qdevice. Its
 * coordinator (like Pacemaker's DC) claims the vote for this one ring, and renews it by sending the claim
 * again in each *post*, a request to the witness. The view loses quorum one TTL after it sent the last claim
 * that was granted (`rights.ts`). The witness gives the vote to another ring only in three cases, and in none
 * do both rings use it at once:
 *
 * 1. The vote is vacant, or was released because the holding ring has ended (`quorumRelease`).
 * 2. The claimant was a member of the holding ring and is now in a later one. Quorum also needs a *ring
 *    lease*, which only a rotation of the token through all members extends. Without the claimant, the old
 *    ring's lease runs out, and the new view waits for that before it acts (`rights.ts`).
 * 3. The claimant has seen the lease go unrenewed for its whole TTL, plus a margin for clock drift
 *    (`watch.ts`). The holder counts from when it sent its last claim, and the claimant from when it saw the
 *    result. So the holder's deadline passes first, and the witness needs no clock.
 *
 * Two successive holders may share no node. So a holder writes its decisions to the *memo*, a checkpoint that
 * the witness keeps with the lease, before they take effect (`memo.ts`). A grant brings that memo, and gives
 * quorum only once the coordinator has sent first the memo, and then the announcement of the grant, in the
 * ring's total order. Each new grant has a higher *epoch*, which ranks its decisions above earlier ones.
 *
 * An operator can also *force* quorum on nodes that have too few votes. A forced view does not need the
 * lease, so other views keep off the lease while they know of such a force or suspect one (`force-rules.ts`).
 */

import { votesOf } from "../../../protocol/configuration/votes.ts"
import { type Epoch, elapsed, type Instant, ringKey, sameRing } from "../../../protocol/units.ts"
import { type LeaseAnswer, type LeaseClaim, quorumLease } from "../../../protocol/witness/lease.ts"
import { enterGather } from "../ring/membership.ts"
import { order } from "../ring/token.ts"
import { log, markWrite, persist } from "../step/step.ts"
import { epochToExceed, isColdHalf, mayBeForcedElsewhere, yieldsQuorumLease } from "./force-rules.ts"
import { admitMemo, noteStoredMemo } from "./memo.ts"
import { hasQuorum } from "./rights.ts"
import type { QuorumState, QuorumStep, View } from "./state.ts"
import { beginAct, updateView } from "./view.ts"
import { waitedOut } from "./watch.ts"
import type { SentDocument } from "./witness-state.ts"

/**
 * Stores an epoch of the quorum lease unless it is stored already. Returns the number of the write while it
 * is not on the disk yet. Only the assignment of a service waits for that write (`delivery.ts`). It carries
 * the epoch to the service, and no assignment after a restart may have a lower one.
 */
export function storeQuorumEpoch(step: QuorumStep, voice: Epoch): number | undefined {
  const { node } = step
  if (voice > node.durable.state.voiceEpoch) {
    const voiceWrite = persist(step, { voiceEpoch: voice })
    markWrite(node, { voiceWrite })
  }
  return node.durable.written < node.durable.voiceWrite ? node.durable.voiceWrite : undefined
}

/**
 * The claim or renewal for the next post; undefined: none is to be sent. `text` is the current memo, which is
 * included unless the witness has it already.
 */
export function quorumClaim(step: QuorumStep, view: View, text: string): LeaseClaim | undefined {
  const { node, now } = step
  // A majority does not need the vote, and it would not be enough for a minority.
  if (view.standing.kind !== "needs-witness") return undefined
  // The witness has reported that an operator forced quorum on a node of this site outside this view.
  if (yieldsQuorumLease(node)) return undefined
  // The view is *cold*: no member has had quorum since its agent started. An absent node may have been forced
  // while they were off, so the witness must first answer for long enough to have heard from that node.
  if (isColdHalf(node) && mayBeForcedElsewhere(node, now)) return undefined
  // This node could not decrypt the memo, so until `retryAt` it leaves the lease to nodes that can.
  if (view.memo.missing !== undefined && view.memo.missing.retryAt > now) return undefined
  const name = quorumLease(node.self.site)
  const seen = node.witness.watches.get(name)
  // The witness stores the memo only if it still has version `base`, so no unread memo is overwritten. `seen`
  // is the state of the lease in the last reply. The witness renews only for a holder that shows in this way
  // that replies reach it. `waited` is the proof for case 3. `votes` and `ownsService` only rank rivals that
  // claim at the same time.
  const base = view.memo.stored?.version ?? node.memoVersion
  return {
    kind: "voice",
    name,
    ring: view.ring,
    members: view.members,
    votes: votesOf(node.config, node.self.site, view.members),
    ownsService: step.above.isOwner(node),
    // A forced quorum raises the epoch without the witness. The grant must then exceed that epoch.
    ...epochToExceed(node),
    ttl: node.config.timings.voiceTtl,
    seen: seen === undefined ? undefined : { epoch: seen.epoch, seq: seen.seq },
    waited: waitedOut(node, name, now),
    // An unchanged memo is sent only if it `isStale`, which means that it has to be encrypted anew.
    memo: view.memo.stored?.text === text && !view.memo.stored.isStale ? undefined : { base, text },
  }
}

/**
 * A view that is quorate by its own members releases the lease of an earlier view, so that the next claim is
 * granted immediately (SPEC VL7). That is safe because this node has left the earlier ring, and having quorum
 * means that the wait for that ring's leases is over.
 */
export function quorumRelease(node: QuorumState, view: View, step: QuorumStep): LeaseClaim | undefined {
  if (view.standing.kind !== "majority-alone" || !hasQuorum(node, step.now)) return undefined
  const name = quorumLease(node.self.site)
  const watch = node.witness.watches.get(name)
  const holder = watch?.lease?.holder
  // No other ring is known to hold the lease.
  if (watch === undefined || holder?.kind !== "view" || sameRing(holder.ring, view.ring)) return undefined
  // This node can vouch only for an earlier ring in which it was a member.
  if (!holder.members.includes(node.self.id) || view.ring.sequence <= holder.ring.sequence) return undefined
  log(step, "debug", "voice-release", { held_by: ringKey(holder.ring) })
  const by = { kind: "view", ring: view.ring, members: view.members, majorityAlone: true } as const
  // The flag `stopped` has a meaning only in the release of a ticket.
  return { kind: "release", name, epoch: watch.epoch, by, stopped: false }
}

/**
 * The witness has granted or renewed the lease in answer to the post `sent`, or has repeated that answer.
 * `until` is the time at which that post was first sent, plus the TTL. The caller has checked that the
 * witness is the trusted one (`pin.ts`).
 */
export function onQuorumLease(
  step: QuorumStep,
  answer: LeaseAnswer & { kind: "granted" | "renewed" | "repeated" },
  sent: SentDocument,
  until: Instant,
): void {
  const { node, now } = step
  const { view } = node
  // The grant is for a ring that has been replaced.
  if (view === undefined || sent.ring === undefined || !sameRing(sent.ring, view.ring)) return
  // A forced quorum at this site has become known since the claim was sent.
  if (yieldsQuorumLease(node)) return
  // The memo cannot be decrypted and may hold decisions that this view lacks, so the grant is not used.
  if (!admitMemo(step, answer.memo)) return
  // The view is `renumbered` after an operator has accepted a replacement witness, which counts epochs from
  // the start. That witness may grant the very epoch that this view holds or has announced (`quorateAt`). The
  // members would mistake the new grant for the old one, and act without its announcement. So the grant is
  // not used, and the coordinator forms a new ring, which claims again.
  if (view.renumbered === true && [view.quorateAt, view.voice.epoch].includes(answer.epoch)) {
    if (view.coordinator === node.self.id && node.membership.kind === "operational")
      enterGather(step, "witness-accepted", undefined)
    return
  }
  const first = view.voice.grantedAt === undefined
  // Renewals keep the epoch, so another epoch means that the lease was lost and granted again. Other views
  // may have been quorate in between; their rights expired by this grant at the latest. The epoch is taken
  // even if it is lower, because a replaced witness counts from the start. While it differs from the
  // announced epoch, the view has no quorum (`rights.ts`).
  const isBack = !first && answer.epoch !== view.voice.epoch
  // Replies may overtake each other. Both deadlines were granted to this ring, so the later one is valid.
  const deadline =
    view.voice.deadline !== undefined && view.voice.deadline > until ? view.voice.deadline : until
  updateView(node, () => ({
    renumbered: false,
    voice: {
      deadline,
      own: view.coordinator === node.self.id,
      epoch: answer.epoch,
      grantedAt: isBack ? now : (view.voice.grantedAt ?? now),
      // Before a service is taken over, its absent owner gets time to stop or be fenced. That delay counts
      // from when the owner's quorum ended at the latest. In cases 1 and 2, that is the end of the wait for
      // old ring leases. In case 3 it is this grant, and `waitedOut` says so (`placement.ts`).
      // Two doubtful grants are treated like case 3. If the first answer is no fresh grant, this node does
      // not know how the lease was obtained. And if a replacement witness was accepted (`believeFrom` is
      // set), a lease that seems vacant may have been held at its predecessor.
      waitedOut: first
        ? sent.waited || answer.kind !== "granted" || node.witness.believeFrom !== undefined
        : isBack || view.voice.waitedOut,
    },
  }))
  // This only starts the write. An assignment that uses the epoch waits for it.
  storeQuorumEpoch(step, answer.epoch)
  // The role was handed over before the grant arrived. The new coordinator claims and announces the grant
  // itself.
  if (view.coordinator !== node.self.id) return
  // The ring was left before the grant arrived. A message that is ordered now is delivered in the next view,
  // which got no grant (SPEC R14).
  if (node.ring !== undefined && !sameRing(node.ring.id, view.ring)) return
  // A memo that another view wrote is sent to the members now. It has to precede the announcement, because
  // later messages have higher numbers and would replace its decisions (SPEC R14).
  noteStoredMemo(step, answer.memo)
  // Each grant is announced once, even one that an earlier coordinator obtained and announced too late.
  // `beginAct` returns false while an announcement is on its way. If that one names another epoch, the answer
  // to the next renewal gets here again.
  if (view.quorateAt === answer.epoch || !beginAct(node, "voice")) return
  order(step, { kind: "voice", epoch: answer.epoch })
  log(step, "info", "voice-granted", { epoch: answer.epoch, until: Math.round(elapsed(now, until)) })
}

/**
 * The token has brought the deadline of the grant that another member obtained for this view. `deadline` is
 * on this node's clock, and is no later than that member's own (SPEC L8). It replaces the known deadline: the
 * token arrives in order, and a deadline that moves back only ends quorum sooner.
 */
export function learnQuorumLease({ node, now }: QuorumStep, epoch: Epoch, deadline: Instant): void {
  const { view, ring } = node
  // The token is of another ring than the view, or this node has the grant from the witness itself.
  if (view === undefined || ring === undefined || !sameRing(view.ring, ring.id) || view.voice.own) return
  // The delay before a takeover may count from `grantedAt`. This node takes the time at which it learned of
  // the grant, which is later than the grant and so only lengthens that delay.
  const isKnown = view.voice.epoch === epoch
  const grantedAt = isKnown ? (view.voice.grantedAt ?? now) : now
  // This node does not know how a new grant was obtained, so it assumes the case with the longer delay.
  const waitedOut = !isKnown || view.voice.waitedOut
  updateView(node, () => ({ voice: { deadline, own: false, epoch, grantedAt, waitedOut } }))
}
