/**
 * Old leases (SPEC L5 to L7): rights that may still be in use in rings that this node has left.
 *
 * An old lease expires L' after this node last handled the token in that ring, because by then the rights of
 * all its members have expired. Members pass old leases to the next membership as remaining durations.
 */

import {
  after,
  elapsed,
  type Instant,
  instant,
  type Millis,
  millis,
  type NodeId,
} from "../../../protocol/units.ts"
import type { RingStep } from "./above.ts"

export interface OldLease {
  /** `ringKey` of the ring, or `boot.<node>.<incarnation>` for rights from before a restart. */
  readonly key: string
  /**
   * Members that may still hold rights there, without those known to have departed.
   * Undefined if it may be any node.
   */
  readonly members: readonly NodeId[] | undefined
  readonly end: Instant
}

export interface ReportedLease {
  readonly key: string
  readonly members: readonly NodeId[] | undefined
  readonly remaining: Millis
}

/** The old leases that have not expired, as remaining durations (SPEC L6). */
export function reportOldLeases(leases: readonly OldLease[], now: Instant): readonly ReportedLease[] {
  return stillRunning(leases, now).map(({ key, members, end }) => ({
    key,
    members,
    remaining: elapsed(now, end),
  }))
}

export function stillRunning(leases: readonly OldLease[], now: Instant): readonly OldLease[] {
  return leases.filter((lease) => lease.end > now)
}

/**
 * Merges own and reported old leases. Reported durations start at `now`, the time of receipt.
 *
 * For each ring the earliest expiry wins, because all of its rights expire within L' after the last handling
 * by *any* member.
 */
export function mergeOldLeases(
  own: readonly OldLease[],
  reported: readonly ReportedLease[],
  now: Instant,
): readonly OldLease[] {
  const merged = new Map<string, OldLease>()
  const received = reported.map(({ key, members, remaining }) => ({
    key,
    members,
    end: after(now, remaining),
  }))
  for (const lease of [...stillRunning(own, now), ...received]) {
    const known = merged.get(lease.key)
    if (known === undefined) merged.set(lease.key, lease)
    else
      merged.set(lease.key, {
        key: lease.key,
        members: membersInBoth(known, lease),
        end: instant(Math.min(lease.end, known.end)),
      })
  }
  return [...merged.values()]
}

/** A node omits a member only if it knows that the member has departed. */
function membersInBoth(a: OldLease, b: OldLease): readonly NodeId[] | undefined {
  if (a.members === undefined || b.members === undefined) return a.members ?? b.members
  const { members } = b
  return a.members.filter((member) => members.includes(member))
}

/**
 * Returns when a membership may act (`activateAt`, SPEC L7): the latest end among old leases with an absent
 * member, or `now` if there is none.
 */
export function activationInstant(
  leases: readonly OldLease[],
  members: readonly NodeId[],
  now: Instant,
): Instant {
  let at = now
  for (const lease of leases) {
    const hasAbsentMember =
      lease.members === undefined || lease.members.some((member) => !members.includes(member))
    if (hasAbsentMember && lease.end > at) at = lease.end
  }
  return at
}

/**
 * The old lease of a ring that was just left. `leaseStretched` is L', and is measured from the receipt of the
 * last token.
 */
export function leaseOfRing(
  key: string,
  members: readonly NodeId[],
  lastHandling: Instant,
  leaseStretched: Millis,
): OldLease {
  return { key, members, end: after(lastHandling, millis(leaseStretched)) }
}

/** The peer has just stopped extending rights that this node may not know of. They last for up to L'. */
export function awaitRightsOf({ node, now }: RingStep, peer: NodeId, key: string): void {
  node.oldLeases = [...stillRunning(node.oldLeases, now), leaseOfRing(key, [peer], now, node.leaseStretched)]
}

/** Adds the old leases that other members reported. Returns when the new membership may act (SPEC L7). */
export function adoptOldLeases(
  { node, now }: RingStep,
  reported: readonly ReportedLease[],
  members: readonly NodeId[],
): Instant {
  node.oldLeases = mergeOldLeases(node.oldLeases, reported, now)
  return activationInstant(node.oldLeases, members, now)
}
