/** A node's state for the vote of its quorum device, as one plain record. */

import type { Incarnation, Instant, NodeId, RingId, SiteId } from "../../../protocol/units.ts"
import { incarnation, type Millis, millis, nodeId } from "../../../protocol/units.ts"
import type { LeaseSummary } from "../../../protocol/witness/lease.ts"
import type { RegisteredConfiguration } from "../../../protocol/witness/summaries.ts"
import type { Partition } from "./partition.ts"
import { sharedTtl } from "./timing.ts"

export type Decision = "ack" | "nack" | "undecided"

/** Settings stored when the cluster was registered, and settings from the host. */
export interface VoteOptions {
  /** The name at the witness, not the `cluster_name` of corosync.conf. */
  readonly cluster: string
  readonly site: SiteId
  readonly node: NodeId
  /** Increases with each start of the service. It must be stored before the first post. */
  readonly incarnation: Incarnation
  /** Stays the same across starts (SPEC QD20). */
  readonly machine?: string | undefined
  /** Incarnation of the witness object. No other object is trusted. */
  readonly witness: string
  readonly configuration: RegisteredConfiguration
  /** As stored by an earlier run. */
  readonly agreed?: VoteState["agreed"]
  /** Maximum clock drift, as a fraction. */
  readonly rho: number
  /**
   * How long corosync may count a vote after this service, or corosync-qdevice, has stopped: twice the
   * heartbeat interval, and at least `quorum.device.timeout`. It never falls.
   */
  readonly unheard: Millis
}

/** A node without an answer sends nack this long after its ring changed (SPEC QD5). */
export const answerTimeout = millis(2_000)
/**
 * The settings that a cluster registers at the witness besides its nodes. Two partitions may detect the split
 * up to 600 ms apart, so claims wait that long for a rival, plus the time for its claim to reach the witness.
 * A cluster that has not posted for five minutes is considered silent.
 */
export const registeredSettings = {
  voice_ttl_ms: sharedTtl,
  mandate_ttl_ms: sharedTtl,
  arbitration_window_ms: 800,
  dead_man_ms: 300_000,
} as const
/** Keepalive interval until the witness specifies one. */
export const quietDefault = millis(100_000)

export interface SentDocument {
  readonly at: Instant
  /** The ring that the document claims the vote for. */
  readonly claimed: Partition["ring"] | undefined
  /** The duration of that claim, unless the vote is marked as kept (SPEC QD14). */
  readonly ttl: Millis
  readonly isRelease: boolean
  readonly isProposal: boolean
}

/** A post and its repetitions, from `first` to `post`. An answer to any of them will do. */
export interface Outstanding {
  readonly first: number
  readonly post: number
  readonly repeatAt: Instant
}

export interface VoteState {
  readonly options: VoteOptions
  /** As last reported; `undefined` while corosync-qdevice is not connected. */
  readonly partition: Partition | undefined
  /** The last reported ring, and since when. Both survive a lost connection. */
  readonly ring: Partition["ring"] | undefined
  readonly ringSince: Instant
  readonly quorate: boolean
  /** Corosync has reported `quorate` since `ring` formed. Until then it describes the previous ring. */
  readonly isQuorumCurrent: boolean
  /** `ring` lost quorum when the vote was withdrawn, so it keeps the vote from now on (SPEC QD17). */
  readonly isVoteNeeded: boolean
  readonly decision: Decision
  /** End of the witness's lease for `ring`, less `unheard`. */
  readonly leaseUntil: Instant | undefined
  /** The witness gave the vote to another partition since `ring` formed. */
  readonly isRefused: boolean
  /** The lease at the witness, and when its current tag was first seen (SPEC W11). */
  readonly seen: (LeaseSummary & { readonly since: Instant }) | undefined
  /** The witness has lost leases. They expire before this instant, and nothing is claimed until then. */
  readonly claimFrom: Instant | undefined
  /** The witness's configuration. Its checksum names the registered `nodelist`. */
  readonly configuration: RegisteredConfiguration
  /** The last `nodelist` that this node and the witness both had (SPEC QD11). The host stores it. */
  readonly agreed: readonly number[] | undefined
  /** The witness has refused this machine, as it does after the node was deleted or replaced. */
  readonly isUnregistered: boolean
  /** When the witness last answered this incarnation. */
  readonly answeredAt: Instant | undefined
  /** When the first post since then was sent. */
  readonly unansweredSince: Instant | undefined
  readonly counter: number
  /** First transmission of each document that may still be answered. */
  readonly sent: ReadonlyMap<number, SentDocument>
  readonly outstanding: Outstanding | undefined
  readonly nextPost: Instant
  /** Consecutive unanswered posts. */
  readonly failures: number
  /** Why the last post failed, for display; `undefined` if it was answered. */
  readonly trouble: string | undefined
  readonly quiet: Millis
}

export function startVote(options: VoteOptions, now: Instant): VoteState {
  return {
    options,
    partition: undefined,
    ring: undefined,
    ringSince: now,
    quorate: false,
    isQuorumCurrent: false,
    isVoteNeeded: false,
    decision: "undecided",
    leaseUntil: undefined,
    isRefused: false,
    seen: undefined,
    claimFrom: undefined,
    configuration: options.configuration,
    agreed: options.agreed,
    isUnregistered: false,
    answeredAt: undefined,
    unansweredSince: undefined,
    counter: 0,
    sent: new Map(),
    outstanding: undefined,
    nextPost: now,
    failures: 0,
    trouble: undefined,
    quiet: quietDefault,
  }
}

/** The next post is due now, even if another one is still unanswered. */
export const postingNow = (state: VoteState, now: Instant): VoteState => ({
  ...state,
  outstanding: undefined,
  nextPost: now,
})

export const sameCorosyncRing = (a: Partition["ring"], b: Partition["ring"]): boolean =>
  a.node === b.node && a.sequence === b.sequence

/** Corosync's ring id in the witness's format. Corosync has no incarnations. */
export const ringIdOf = ({ node, sequence }: Partition["ring"]): RingId => ({
  sequence: Number(sequence),
  representative: nodeId(node),
  incarnation: incarnation(0),
})
