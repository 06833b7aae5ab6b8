/**
 * Evaluates one claim against one lease entry (SPEC W8 to W12, called rules 1 to 5 here). Pure: no clock, no
 * storage, no randomness. The only duration is the time a claimant reports having waited, measured on the
 * claimant's OWN monotonic clock.
 *
 *   lease                claimant                                     verdict
 *   vacant               any node that may claim it                   grant, epoch + 1          rule 1
 *   held                 the holder, with the entry's tag             renew                     rule 2
 *   held                 the holder, with an older tag, or a retry    repeat, entry unchanged   rule 2, W4
 *   held, Corosync       a member, as in rule 2 by its own last tag   renew, or repeat          rule 2, QD3
 *   held, quorum lease   a member of the holder, higher ring sequence grant, epoch + 1          rule 3
 *   held, ticket         the holder's site, at a higher epoch         grant                     rule 3
 *   held                 a node that waited TTL' of the entry's TTL   grant, epoch + 1          rule 4
 *   held                 any other node                               refuse, with the reason   rule 5
 *
 * For a ticket's lease the new epoch is the claimed one, which must be higher than the stored one.
 */

import { assert, never } from "../../../protocol/assert.ts"
import type { Epoch, Millis, NodeId } from "../../../protocol/units.ts"
import { epoch, sameRing, stretched } from "../../../protocol/units.ts"
import type {
  ClaimId,
  LeaseClaim,
  LeaseHolder,
  LeaseName,
  LeaseTag,
  Memo,
  RefusalReason,
  Waited,
} from "../../../protocol/witness/lease.ts"
import { memoBytesMax, sameTag } from "../../../protocol/witness/lease.ts"

export interface Grant {
  readonly holder: LeaseHolder
  /** The claim that raised `seq`. The lease expires one TTL after the holder FIRST sent it (SPEC W9). */
  readonly claim: ClaimId
}

/** One lease. Neither a release nor a new configuration removes an entry or lowers its tag (W1). */
export interface LeaseEntry extends LeaseTag {
  readonly name: LeaseName
  /** `undefined` if the lease is vacant or released. */
  readonly grant: Grant | undefined
  readonly ttl: Millis
  readonly memo: Memo
  /** For tickets: the last epoch granted by a witness version that maintains this memo (SPEC RS29). */
  readonly memoEpoch?: Epoch | undefined
  readonly releasedEpoch: Epoch
  /** The last renewal of each member, by node. Only set if members claim individually (SPEC QD3). */
  readonly renewals?: Readonly<Record<string, MemberRenewal>> | undefined
}

export interface MemberRenewal {
  /** The `seq` to which the member raised the entry. */
  readonly seq: number
  readonly claim: ClaimId
}

export type Verdict =
  | { readonly kind: "grant"; readonly rule: 1 | 3 | 4; readonly epoch: Epoch }
  | { readonly kind: "renew" }
  /** The holder gets the entry's grant again; the entry does not change. */
  | { readonly kind: "repeat" }
  | { readonly kind: "release" }
  /** The epoch was already released. The answer is repeated; the entry does not change. */
  | { readonly kind: "released-before" }
  | { readonly kind: "refuse"; readonly reason: RefusalReason }

export type ClaimOf<Kind extends LeaseClaim["kind"]> = Extract<LeaseClaim, { kind: Kind }>

export const refuse = (reason: RefusalReason): Verdict => ({ kind: "refuse", reason })

/** The verdict on a claim. The caller has checked that the node may claim this lease. */
export function judgeClaim(entry: LeaseEntry, id: ClaimId, claim: LeaseClaim, rho: number): Verdict {
  if (claim.kind !== "release" && utf8Length(claim.memo?.text ?? "") > memoBytesMax)
    return refuse("memo-too-large")
  switch (claim.kind) {
    case "voice":
      return judgeQuorumClaim(entry, id, claim, rho)
    case "mandate":
      return judgeTicketClaim(entry, id, claim, rho)
    case "release":
      return judgeRelease(entry, id.node, claim)
    default:
      return never(claim)
  }
}

function judgeQuorumClaim(entry: LeaseEntry, id: ClaimId, claim: ClaimOf<"voice">, rho: number): Verdict {
  const next = epoch(Math.max(entry.epoch, claim.above ?? 0) + 1)
  if (entry.grant === undefined) return { kind: "grant", rule: 1, epoch: next }
  const { holder } = entry.grant
  assert(holder.kind === "view", "a view holds a quorum lease")
  const wasMember = holder.members.includes(id.node)
  if (sameRing(holder.ring, claim.ring)) {
    if (!wasMember) return refuse("not-entitled")
    if (claim.partition !== undefined) return judgeMember(entry, id, claim.seen)
    return judgeRenewal(entry, entry.grant, id, claim.seen)
  }
  if (wasMember && claim.ring.sequence > holder.ring.sequence) return { kind: "grant", rule: 3, epoch: next }
  const { partition } = claim
  const hasWatched =
    partition === undefined || (partition.watched && sameRing(partition.watched, holder.ring))
  if (hasWatched && waitedOut(entry, claim.waited, rho)) return { kind: "grant", rule: 4, epoch: next }
  if (claim.waited !== undefined) return refuse("not-waited")
  return refuse(wasMember ? "ring-sequence-not-greater" : "no-former-member")
}

function judgeTicketClaim(entry: LeaseEntry, id: ClaimId, claim: ClaimOf<"mandate">, rho: number): Verdict {
  if (entry.grant === undefined) return grantTicket(entry, claim, 1)
  const { holder } = entry.grant
  assert(holder.kind === "site", "a site holds a ticket's lease")
  if (holder.site === claim.site && claim.epoch === entry.epoch) {
    return judgeRenewal(entry, entry.grant, id, claim.seen)
  }
  if (waitedOut(entry, claim.waited, rho)) return grantTicket(entry, claim, 4)
  // The vote stays with the site, as the vote of a site would. The entry must not get shorter (SPEC W30).
  const isCurrent = claim.seen !== undefined && sameTag(claim.seen, entry)
  if (holder.site === claim.site && isCurrent && claim.ttl >= entry.ttl) return grantTicket(entry, claim, 3)
  return refuse(claim.waited === undefined ? "held-by-other" : "not-waited")
}

function grantTicket(entry: LeaseEntry, claim: ClaimOf<"mandate">, rule: 1 | 3 | 4): Verdict {
  return claim.epoch > entry.epoch ? { kind: "grant", rule, epoch: claim.epoch } : refuse("epoch-too-low")
}

/**
 * W4: only a claim that carries the entry's current tag raises it. A retry of the claim that raised the entry
 * gets the same grant again.
 */
function judgeRenewal(entry: LeaseEntry, grant: Grant, id: ClaimId, seen: LeaseTag | undefined): Verdict {
  const raises = seen !== undefined && sameTag(seen, entry) && !sameClaim(grant.claim, id)
  return { kind: raises ? "renew" : "repeat" }
}

/** Like `judgeRenewal`, for a member that claims individually. Its first claim needs no tag. */
function judgeMember(entry: LeaseEntry, id: ClaimId, seen: LeaseTag | undefined): Verdict {
  const last = entry.renewals?.[id.node]
  if (last === undefined) return { kind: "renew" }
  const hasItsAnswer = seen !== undefined && seen.epoch === entry.epoch && seen.seq >= last.seq
  return { kind: hasItsAnswer && !sameClaim(last.claim, id) ? "renew" : "repeat" }
}

/** A release names the epoch it ends, so that a delayed release cannot end a later grant. */
function judgeRelease(entry: LeaseEntry, signer: NodeId, { by, epoch: ended }: ClaimOf<"release">): Verdict {
  if (ended !== entry.epoch) return refuse("epoch-mismatch")
  if (entry.grant === undefined) return ended > 0 ? { kind: "released-before" } : refuse("not-the-holder")
  const { holder } = entry.grant
  if (by.kind === "site") {
    assert(holder.kind === "site", "a site holds a ticket's lease")
    return holder.site === by.site ? { kind: "release" } : refuse("not-the-holder")
  }
  assert(holder.kind === "view", "a view holds a quorum lease")
  if (!holder.members.includes(signer)) return refuse("no-former-member")
  if (sameRing(holder.ring, by.ring)) return { kind: "release" }
  if (!by.majorityAlone) return refuse("not-the-holder")
  return by.ring.sequence > holder.ring.sequence ? { kind: "release" } : refuse("ring-sequence-not-greater")
}

/** Rule 4: the claimant saw the current tag unchanged for TTL' of the ENTRY's TTL, on its own clock. */
function waitedOut(entry: LeaseEntry, waited: Waited | undefined, rho: number): boolean {
  return waited !== undefined && sameTag(waited, entry) && waited.waited >= stretched(entry.ttl, rho)
}

function sameClaim(a: ClaimId, b: ClaimId): boolean {
  return a.node === b.node && a.incarnation === b.incarnation && a.counter === b.counter
}

/** Length in bytes of UTF-8. A lone surrogate counts as the three bytes of its replacement. */
function utf8Length(text: string): number {
  return new TextEncoder().encode(text).length
}
