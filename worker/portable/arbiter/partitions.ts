/** Corosync partitions, whose members each claim the quorum lease individually (SPEC QD3, QD6). Pure. */
import { type NodeId, sameRing } from "../../../protocol/units.ts"
import type { LeaseClaim, LeaseHolder } from "../../../protocol/witness/lease.ts"
import { sameHolder } from "../../../protocol/witness/lease.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import type { ClaimOf, LeaseEntry, MemberRenewal } from "./lease-rules.ts"

type MemberClaim = ClaimOf<"voice">

/** Whether both claims come from members of the same partition, so that both may get the lease. */
export function isOtherMember(a: LeaseClaim, b: LeaseClaim): boolean {
  return isMember(a) && isMember(b) && sameRing(a.ring, b.ring)
}

/**
 * Orders rival partitions, the preferred one first: most members that claim with passed heuristics, most
 * members that claim, most members, the tie-breaker. 0 for claims of other clusters.
 */
export function comparePartitions(rivals: readonly LeaseClaim[], a: LeaseClaim, b: LeaseClaim): number {
  if (!isMember(a) || !isMember(b)) return 0
  const first = rankOf(rivals, a)
  const second = rankOf(rivals, b)
  const decisive = first.findIndex((value, index) => value !== second[index])
  return decisive === -1 ? 0 : (second[decisive] ?? 0) - (first[decisive] ?? 0)
}

/** The renewals of an entry that a claim of `holder` raises. A new holder starts with none. */
export function nextRenewals(
  { renewals, grant }: LeaseEntry,
  claim: LeaseClaim,
  holder: LeaseHolder,
  renewal: MemberRenewal,
): LeaseEntry["renewals"] {
  if (!isMember(claim)) return undefined
  const previous = sameHolder(grant?.holder, holder) ? renewals : undefined
  return { ...previous, [renewal.claim.node]: renewal }
}

/**
 * The `nodelist` reported by a qnetd service of version 0.2.0 or earlier; empty in the first seconds of a
 * ring. Later versions send the `active` version, and claim under it only if their list is not older
 * (SPEC QD10).
 */
export function uncheckedNodelist({ state, configuration }: Summary): readonly NodeId[] | undefined {
  const isUnchecked = state.posting === "each" && configuration.active === undefined
  return isUnchecked ? state.nodes.map(({ node }) => node) : undefined
}

interface RegisteredNodes {
  readonly nodes: readonly { readonly node: NodeId }[]
  readonly isNodelistChanged?: boolean
}

/** After the `nodelist` has changed, such a service must show that it has the new one (SPEC QD12). */
export function mayBeStale(rules: RegisteredNodes, nodelist: readonly NodeId[] | undefined): boolean {
  if (nodelist === undefined || !rules.isNodelistChanged) return false
  return nodelist.length !== rules.nodes.length || !rules.nodes.every(({ node }) => nodelist.includes(node))
}

function isMember(claim: LeaseClaim): claim is MemberClaim {
  return claim.kind === "voice" && claim.partition !== undefined
}

function rankOf(rivals: readonly LeaseClaim[], claim: MemberClaim): readonly number[] {
  const mates = rivals.filter((rival) => isMember(rival) && sameRing(rival.ring, claim.ring))
  const heuristics = mates.map((mate) => (isMember(mate) ? mate.partition?.heuristics : undefined))
  const score = mates.length + count(heuristics, "pass") - count(heuristics, "fail")
  return [score, mates.length, claim.members.length, Number(claim.partition?.tieBreaker)]
}

function count(results: readonly (string | undefined)[], wanted: string): number {
  return results.filter((result) => result === wanted).length
}
