/**
 * The quorum lease at the witness (SPEC VL; `voice` in names): a view that needs the witness claims it, and a
 * view that no longer needs it releases it.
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
 * Stores an epoch of the quorum lease unless it is stored already. Returns the write that has to be on
 * the disk before the epoch is used; undefined: it is there.
 */
export function storeQuorumEpoch(step: QuorumStep, voice: Epoch): number | undefined {
  const { node } = step
  if (voice > node.durable.state.voiceEpoch) {
    const voiceWrite = persist(step, { voiceEpoch: voice })
    markWrite(node, { voiceWrite })
  }
  return node.durable.written < node.durable.voiceWrite ? node.durable.voiceWrite : undefined
}

/** Claims or renews the quorum lease for the current view; undefined: the view needs none. */
export function quorumClaim(step: QuorumStep, view: View, text: string): LeaseClaim | undefined {
  const { node, now } = step
  if (view.standing.kind !== "needs-witness") return undefined
  if (yieldsQuorumLease(node) || (isColdHalf(node) && mayBeForcedElsewhere(node, now))) return undefined
  if (view.memo.missing !== undefined && view.memo.missing.retryAt > now) return undefined
  const name = quorumLease(node.self.site)
  const seen = node.witness.watches.get(name)
  const base = view.memo.stored?.version ?? node.memoVersion
  return {
    kind: "voice",
    name,
    ring: view.ring,
    members: view.members,
    votes: votesOf(node.config, node.self.site, view.members),
    ownsService: step.above.isOwner(node),
    ...epochToExceed(node),
    ttl: node.config.timings.voiceTtl,
    seen: seen === undefined ? undefined : { epoch: seen.epoch, seq: seen.seq },
    waited: waitedOut(node, name, now),
    memo: view.memo.stored?.text === text && !view.memo.stored.isStale ? undefined : { base, text },
  }
}

/**
 * A view that is quorate by its own members releases the lease of an earlier view that shared a member, so
 * that the next claim is granted immediately (SPEC VL7).
 */
export function quorumRelease(node: QuorumState, view: View, step: QuorumStep): LeaseClaim | undefined {
  if (view.standing.kind !== "majority-alone" || !hasQuorum(node, step.now)) return undefined
  const name = quorumLease(node.self.site)
  const watch = node.witness.watches.get(name)
  const holder = watch?.lease?.holder
  if (watch === undefined || holder?.kind !== "view" || sameRing(holder.ring, view.ring)) return undefined
  if (!holder.members.includes(node.self.id) || view.ring.sequence <= holder.ring.sequence) return undefined
  log(step, "debug", "voice-release", { held_by: ringKey(holder.ring) })
  const by = { kind: "view", ring: view.ring, members: view.members, majorityAlone: true } as const
  return { kind: "release", name, epoch: watch.epoch, by, stopped: false }
}

export function onQuorumLease(
  step: QuorumStep,
  answer: LeaseAnswer & { kind: "granted" | "renewed" | "repeated" },
  sent: SentDocument,
  until: Instant,
): void {
  const { node, now } = step
  const { view } = node
  if (view === undefined || sent.ring === undefined || !sameRing(sent.ring, view.ring)) return
  if (yieldsQuorumLease(node)) return
  if (!admitMemo(step, answer.memo)) return
  // An accepted object may repeat the number of an earlier grant that is announced already. Then only
  // the next view can announce the new one.
  if (view.renumbered === true && [view.quorateAt, view.voice.epoch].includes(answer.epoch)) {
    if (view.coordinator === node.self.id && node.membership.kind === "operational")
      enterGather(step, "witness-accepted", undefined)
    return
  }
  const first = view.voice.grantedAt === undefined
  // The lease was lost and granted again. Other views may have been quorate in between; their rights expired
  // by this grant at the latest.
  const isBack = !first && answer.epoch !== view.voice.epoch
  const deadline =
    view.voice.deadline !== undefined && view.voice.deadline > until ? view.voice.deadline : until
  updateView(node, () => ({
    renumbered: false,
    voice: {
      deadline,
      own: view.coordinator === node.self.id,
      epoch: answer.epoch,
      grantedAt: isBack ? now : (view.voice.grantedAt ?? now),
      // A vacant lease, or one moved from a previous ring, needs no wait: the rights of earlier owners
      // expired with their rings. But this node does not know how another coordinator obtained an earlier
      // grant, and a lease that an accepted object reports as vacant may have been held at its predecessor.
      // Both cases are treated as waited out.
      waitedOut: first
        ? sent.waited || answer.kind !== "granted" || node.witness.believeFrom !== undefined
        : isBack || view.voice.waitedOut,
    },
  }))
  storeQuorumEpoch(step, answer.epoch)
  // The role was handed over before the grant arrived. The new coordinator claims and announces the grant
  // itself.
  if (view.coordinator !== node.self.id) return
  // The ring was left before the grant arrived. A message that is ordered now is delivered in the next view,
  // which got no grant (SPEC R14).
  if (node.ring !== undefined && !sameRing(node.ring.id, view.ring)) return
  // Decisions of other views come first, because messages after the announcement have higher numbers
  // and would replace them (SPEC R14).
  noteStoredMemo(step, answer.memo)
  // Each grant is announced once, even one that an earlier coordinator obtained and announced too late.
  if (view.quorateAt === answer.epoch || !beginAct(node, "voice")) return
  order(step, { kind: "voice", epoch: answer.epoch })
  log(step, "info", "voice-granted", { epoch: answer.epoch, until: Math.round(elapsed(now, until)) })
}

/** Another member reported the deadline of the grant that it holds for this view. */
export function learnQuorumLease({ node, now }: QuorumStep, epoch: Epoch, deadline: Instant): void {
  const { view, ring } = node
  if (view === undefined || ring === undefined || !sameRing(view.ring, ring.id) || view.voice.own) return
  // The wait for others is measured from receipt, and restarts if the lease was lost and granted again.
  const isKnown = view.voice.epoch === epoch
  const grantedAt = isKnown ? (view.voice.grantedAt ?? now) : now
  // This node does not know how a new grant was obtained, even if it knew for the previous one.
  const waitedOut = !isKnown || view.voice.waitedOut
  updateView(node, () => ({ voice: { deadline, own: false, epoch, grantedAt, waitedOut } }))
}
