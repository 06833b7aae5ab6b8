/**
 * Decides whether the claims of a document are evaluated at all. They are not if the document is a replay or
 * has another configuration, or if it shows that the witness was rolled back (SPEC W5, W6, W14).
 */

import type { NodeId } from "../../../protocol/units.ts"
import {
  type ClaimId,
  isOlderTag,
  type LeaseClaim,
  type RefusalReason,
} from "../../../protocol/witness/lease.ts"
import type { NamedTag, ReportedForce, Summary } from "../../../protocol/witness/summaries.ts"
import { mayBeStale, uncheckedNodelist } from "./partitions.ts"
import {
  type ArbiterRules,
  type ArbiterState,
  emptied,
  entryOf,
  isQuorumLease,
  type LastDocument,
} from "./state.ts"

type DocumentId = ClaimId & LastDocument

/** The claims of one verified document. `id.node` is the node whose key signed it. */
export interface Submission {
  readonly id: DocumentId
  /** Set if the sender may be a copy of its node (`copies.ts`). */
  readonly barred?: RefusalReason | undefined
  readonly challenge: string
  /** Version of the cluster configuration that the node uses. */
  readonly configuration: number
  readonly checksum: string
  /** The active version, if `configuration` is a proposal that the members of the node's ring have stored. */
  readonly active: number | undefined
  /** The highest tags the node has seen. If one exceeds the stored tag, the witness was rolled back (W6). */
  readonly highest: readonly NamedTag[]
  readonly claims: readonly LeaseClaim[]
  /** As in the summary. */
  readonly forced?: ReportedForce | undefined
  readonly refutes?: string | undefined
  readonly members?: readonly NodeId[] | undefined
  /** Only from a Corosync node that adopts any version unchecked: the nodes that it reports (SPEC QD12). */
  readonly nodelist?: readonly NodeId[] | undefined
}

export function submissionOf(summary: Summary): Submission {
  const { node, incarnation, counter, challenge, configuration, highest, claims } = summary
  const { start, alone } = summary
  const id = { node, incarnation, counter, ...(start === undefined ? {} : { start, alone }) }
  const { version, checksum, active } = configuration
  return {
    id,
    challenge,
    configuration: version,
    checksum,
    active,
    highest,
    claims,
    forced: summary.forced,
    refutes: summary.refutes,
    members: summary.view?.members,
    nodelist: uncheckedNodelist(summary),
  }
}

/** Compares a document with the last one of its node. `same` is a retry; `older` must change nothing. */
export function documentAge(state: ArbiterState, id: DocumentId): "newer" | "same" | "older" {
  const last = state.lastDocuments[id.node]
  if (last === undefined || id.incarnation > last.incarnation) return "newer"
  if (id.incarnation < last.incarnation) return "older"
  if (id.start !== last.start) return displaces(id, last) ? "newer" : "older"
  if (id.counter < last.counter) return "older"
  return id.counter === last.counter ? "same" : "newer"
}

/**
 * Two agents have the same incarnation if a machine and its copy each started once. The first agent wins,
 * unless only the second one has reached a peer (SPEC CP5).
 */
function displaces(id: DocumentId, last: LastDocument): boolean {
  if (id.start === undefined) return false
  return last.start === undefined || (last.alone === true && id.alone !== true)
}

export interface JudgedClaim {
  readonly id: ClaimId
  readonly claim: LeaseClaim
  /** Why all claims of its document are refused, if they are. */
  readonly inadmissible: RefusalReason | undefined
}

export interface PendingClaim extends JudgedClaim {
  /** Index of the submission, and of the claim within it. */
  readonly position: number
  readonly index: number
}

interface Admitted {
  readonly state: ArbiterState
  readonly claims: readonly PendingClaim[]
  readonly inadmissible: readonly (RefusalReason | undefined)[]
}

/** Records each document as its node's latest, in order of arrival, and lists the claims. */
export function admit(state: ArbiterState, submissions: readonly Submission[]): Admitted {
  let current = state
  const reasons = submissions.map((submission) => {
    const reason = inadmissible(current, submission)
    if (isNoted(reason)) current = noteDocument(current, submission.id)
    current = noteForce(current, submission, reason)
    const isOurs = submission.challenge === state.witness
    if (state.isHeld || (isOurs && submission.highest.some((seen) => isRolledBack(state, seen))))
      current = withoutInSyncSets(current)
    return reason
  })
  const claims = submissions.flatMap(({ id, claims }, position) =>
    claims.map((claim, index) => ({ position, index, id, claim, inadmissible: reasons[position] })),
  )
  return { state: current, claims, inadmissible: reasons }
}

/** A node that may be a copy can announce a force, but not its end (SPEC FQ6.3). */
function noteForce(
  state: ArbiterState,
  { forced, refutes, members = [] }: Submission,
  reason: RefusalReason | undefined,
): ArbiterState {
  const { forced: known } = state
  if (forced !== undefined) {
    const isRefuted = known?.id === forced.id && known.refuted === true
    return !isRefuted && (isNoted(reason) || reason === "node-runs-elsewhere") ? { ...state, forced } : state
  }
  if (known === undefined || !isNoted(reason)) return state
  if (members.includes(known.anchor)) return { ...state, forced }
  return refutes === known.id && known.refuted !== true
    ? { ...state, forced: { ...known, refuted: true } }
    : state
}

/** A rolled-back witness may have lost in-sync sets that are newer than its stored ones (SPEC RS26). */
function withoutInSyncSets(state: ArbiterState): ArbiterState {
  const written = Object.values(state.leases).filter(
    ({ name, memo }) => !isQuorumLease(name) && memo.text !== "",
  )
  if (written.length === 0) return state
  const blank = written.map((entry) => [entry.name, { ...entry, memo: emptied(entry.memo) }])
  return { ...state, leases: { ...state.leases, ...Object.fromEntries(blank) } }
}

/** Whether a document is recorded as its node's latest, even if its claims are refused. */
export const isNoted = (reason: RefusalReason | undefined): boolean =>
  reason !== "challenge-mismatch" && reason !== "counter-not-rising" && reason !== "node-runs-elsewhere"

function noteDocument(state: ArbiterState, { node, ...last }: DocumentId): ArbiterState {
  return { ...state, lastDocuments: { ...state.lastDocuments, [node]: last } }
}

/** Why all claims in a document are refused; `undefined` if they may be evaluated. */
export function inadmissible(state: ArbiterState, submission: Submission): RefusalReason | undefined {
  if (submission.challenge !== state.witness) return "challenge-mismatch"
  if (submission.barred !== undefined) return submission.barred
  if (documentAge(state, submission.id) === "older") return "counter-not-rising"
  if (submission.configuration < state.rules.version) return "configuration-older"
  if (isOtherProposal(state.rules, submission)) return "configuration-older"
  if (mayBeStale(state.rules, submission.nodelist)) return "configuration-older"
  if (submission.highest.some((seen) => isRolledBack(state, seen))) return "set-back"
  if (submission.configuration > state.rules.version && submission.active !== state.rules.version)
    return "configuration-newer"
  return undefined
}

/** Whether a claim is based on a proposal that lost to another one with the same version. */
export function isOtherProposal(
  rules: Pick<ArbiterRules, "version" | "checksum">,
  { configuration, checksum, active }: Pick<Submission, "configuration" | "checksum" | "active">,
): boolean {
  return active !== undefined && configuration === rules.version && checksum !== rules.checksum
}

/**
 * Whether a node has seen a higher tag than the stored one. This means that the witness was rolled back,
 * because it stores each tag before sending it (W2).
 */
export function isRolledBack(state: ArbiterState, seen: NamedTag): boolean {
  return isOlderTag(entryOf(state, seen.name), seen)
}
