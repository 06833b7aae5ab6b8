/** The state of the arbiter, and how a lease is read from it (SPEC W). */

import {
  epoch,
  type Incarnation,
  type Millis,
  type NodeId,
  type SiteId,
  type Ticket,
} from "../../../protocol/units.ts"
import {
  type LeaseName,
  type LeaseSummary,
  type Memo,
  quorumLease,
  ticketLease,
} from "../../../protocol/witness/lease.ts"
import type { ReportedForce } from "../../../protocol/witness/summaries.ts"
import type { LeaseEntry } from "./lease-rules.ts"

/** The part of the cluster's configuration that the arbiter needs. */
export interface ArbiterRules {
  /** Claims made under another version are refused, except under a proposal for the next one (SPEC W14). */
  readonly version: number
  /** Distinguishes two proposals with the same version: only one of them was registered (SPEC W14). */
  readonly checksum: string
  readonly sites: readonly SiteId[]
  readonly tickets: readonly Ticket[]
  readonly nodes: readonly {
    readonly node: NodeId
    readonly site: SiteId
    readonly name?: string | undefined
  }[]
  /** For Corosync clusters: a node may still have an old `nodelist` (SPEC QD12). */
  readonly isNodelistChanged?: boolean
  /** Nodes whose membership wins among rival claims, best first. Safety does not depend on the choice. */
  readonly preferredNodes: readonly NodeId[]
  /** Largest clock rate error, as a fraction. */
  readonly rho: number
  /** TTLs reported for leases that were never granted. */
  readonly voiceTtl: Millis
  readonly mandateTtl: Millis
}

/** The last document accepted from a node. An older document is a replay (W5). */
export interface LastDocument {
  readonly incarnation: Incarnation
  readonly counter: number
  /** As in the summary. Missing for older agents. */
  readonly start?: number | undefined
  readonly alone?: true | undefined
}

export interface ArbiterState {
  /** The incarnation of the Durable Object. Claims must carry it as their challenge (W5, W6). */
  readonly witness: string
  readonly rules: ArbiterRules
  readonly leases: Readonly<Record<string, LeaseEntry>>
  readonly lastDocuments: Readonly<Record<string, LastDocument>>
  /** The state comes from a backup and has not been confirmed, so every claim is refused (SPEC W23). */
  readonly isHeld?: boolean | undefined
  /** A forced quorum. Replies name it, and it decides no claim (SPEC FQ6.3). */
  readonly forced?: ReportedForce | undefined
}

/** All configured leases, as a reply lists them. */
export function leaseSummaries(state: ArbiterState): readonly LeaseSummary[] {
  const { sites, tickets } = state.rules
  return [...sites.map(quorumLease), ...tickets.map(ticketLease)].map((name) =>
    summaryOf(entryOf(state, name)),
  )
}

/** The entry of a lease. A lease that was never claimed has an empty entry. */
export function entryOf({ leases, rules }: ArbiterState, name: LeaseName): LeaseEntry {
  const stored = leases[name]
  if (stored !== undefined) return isMemoOutdated(stored) ? { ...stored, memo: emptied(stored.memo) } : stored
  const ttl = isQuorumLease(name) ? rules.voiceTtl : rules.mandateTtl
  const memo = { version: 0, text: "" }
  return { name, epoch: epoch(0), seq: 0, grant: undefined, ttl, memo, releasedEpoch: epoch(0) }
}

/** An older witness has granted the ticket since, without receiving an in-sync set (SPEC RS29). */
function isMemoOutdated({ name, memo, memoEpoch, epoch }: LeaseEntry): boolean {
  return !isQuorumLease(name) && memo.text !== "" && memoEpoch !== epoch
}

export const isQuorumLease = (name: LeaseName): boolean => name.startsWith("voice:")

export function emptied(memo: Memo): Memo {
  return memo.text === "" ? memo : { version: memo.version + 1, text: "" }
}

export function summaryOf({ name, grant, epoch, seq, ttl, releasedEpoch, memo }: LeaseEntry): LeaseSummary {
  return {
    name,
    holder: grant?.holder,
    epoch,
    seq,
    ttl,
    releasedEpoch,
    ...(isQuorumLease(name) ? {} : { memo }),
  }
}
