/**
 * The witness's part in remembering which replicas are in sync (SPEC RS25, RS26).
 *
 * An "in-sync set" lists the nodes that have every acknowledged write of a service, and only they are
 * promoted. The danger is that the ticket's holder drops a node of another site from the set, and that site
 * later promotes the node. So such a node is first listed as `leaving`, and the primary waits for it until a
 * majority of the ticket's voters (its sites and the witness) has stored that set. A new holder asks enough
 * voters to overlap that majority. Each answers with its newest set, its "set report" (`set-reports.ts`).
 *
 * The witness knows nothing of replicas, so the holder stores the sets in the "memo", a text that the witness
 * keeps with the ticket's lease. This file decides what the holder writes, and reads the memo as the
 * witness's set report. Three rules make that report trustworthy:
 *
 * - The memo counts as a report only in a reply that brings the witness's vote, and expires with that vote.
 *   The witness writes the memo only when it grants or renews its vote, by compare-and-set on the memo's
 *   version. So once it has voted for the new holder, the old one can add nothing.
 * - A memo without the service gives no report, so a witness that has lost its state counts as missing. The
 *   first set is written only by a holder that is "certain": it has learnt that no newer set exists.
 * - A set is a valid report only if it was made under the ticket's current voters, which it names, and has
 *   the same "lineage" as the sets that the sites have. That id tells them from the sets of an earlier
 *   cluster (`set-voters.ts`).
 *
 * A write that does not arrive only keeps a primary or a promotion waiting.
 */

import { parseJson } from "../../../protocol/json.ts"
import type { Instant, Ticket } from "../../../protocol/units.ts"
import { type LeaseSummary, ticketLease } from "../../../protocol/witness/lease.ts"
import { isForced } from "../quorum/force-rules.ts"
import { withSets } from "../replicated/in-sync.ts"
import { asciiJson } from "../step/json.ts"
import type { InSyncSet } from "../step/replica.ts"
import { isCertain, isOfThisGrant, noteSetReport } from "./set-reports.ts"
import {
  isAtVoters,
  isOfLineage,
  isValidInMemo,
  replicatedOn,
  silentVoters,
  storedSet,
} from "./set-voters.ts"
import { updateTicket } from "./site-vote.ts"
import type { TicketState, TicketsState } from "./state.ts"
import { holdsTicket, witnessVoter } from "./votes.ts"

function ticketOf({ tickets }: TicketsState, { name }: LeaseSummary): Ticket | undefined {
  return [...tickets.keys()].find((ticket) => ticketLease(ticket) === name)
}

function setsIn({ memo }: LeaseSummary): readonly InSyncSet[] {
  const value = parseJson(memo?.text || "[]")
  return Array.isArray(value) ? value : []
}

/** Notes the witness's set reports. `lease` is from the reply that brought a vote that ends at `until`. */
export function noteWitnessReports(node: TicketsState, lease: LeaseSummary, until: Instant): void {
  const ticket = ticketOf(node, lease)
  if (ticket === undefined) return
  for (const set of setsIn(lease)) {
    const { service, number } = set
    const counts = isValidInMemo(node, set)
    noteSetReport(node, ticket, { voter: witnessVoter, service, epoch: lease.epoch, number, counts, until })
  }
}

/**
 * Keeps the memo of any reply. That is no set report, but it lets a site see before it claims that it lacks
 * the data, and gives the holder the version for its next write.
 */
export function noteTicketMemo(node: TicketsState, lease: LeaseSummary): void {
  const ticket = ticketOf(node, lease)
  if (ticket === undefined || replicatedOn(node, ticket).length === 0) return
  // The reply is not the one that this node holds to be the latest.
  if (node.witness.watches.get(lease.name)?.lease !== lease) return
  const stale = lease.memo?.isStale && { isStale: lease.memo.isStale }
  const memo =
    lease.memo === undefined ? "older" : { version: lease.memo.version, sets: setsIn(lease), ...stale }
  updateTicket(node, ticket, () => ({ memo }))
}

function memoHasSet(node: TicketsState, { memo }: TicketState, name: string): boolean {
  return typeof memo === "object" && memo.sets.some((set) => set.service === name && isValidInMemo(node, set))
}

/** The text that the next claim writes into the ticket's memo, if any. */
export function memoDue(
  node: TicketsState,
  state: TicketState,
  now: Instant,
): { readonly base: number; readonly text: string } | undefined {
  const { memo } = state
  // The memo has not been seen, the witness is too old to keep one, or this site does not hold the ticket.
  if (typeof memo !== "object" || !holdsTicket(node, state, now)) return undefined
  const due = replicatedOn(node, state.ticket).flatMap((service) => {
    const { name } = service
    const set = storedSet(node, name)
    // A set that does not name the current voters would be no valid report.
    if (set === undefined || !isAtVoters(node, set)) return []
    // The memo has no valid set of this service, and a stale one must not become the first.
    if (!memoHasSet(node, state, name)) return isCertain(node, service) ? [set] : []
    // The memo is not encrypted as this node would do it, for example after a key change, so it is rewritten.
    if (memo.isStale && isCertain(node, service)) return [set]
    // Later sets are written only by the holder that made them, at its current epoch, and in two cases. A
    // node is leaving: the write is then repeated while the primary waits, because the report expires with
    // its vote. Or quorum is forced: the force ends only once a majority has its sets (SPEC FQ9).
    // Other changes need no write. Missing a node that has joined only narrows the choice, and a dropped node
    // of the holder's own site could be promoted only by that site, which knows better.
    return (set.leaving !== undefined || isForced(node)) && isOfThisGrant(node, state, set) ? [set] : []
  })
  if (due.length === 0) return undefined
  // The higher set number wins, so a leftover set of another lineage is dropped, or it could block the write.
  const kept = memo.sets.filter(
    (set) => isOfLineage(node, set) || !due.some(({ service }) => service === set.service),
  )
  return { base: memo.version, text: asciiJson(withSets(kept, due)) }
}

/**
 * Whether the holder claims the witness's vote although the sites' votes may be enough: to write the memo, or
 * because it needs the witness's report in place of a site's that is not valid.
 */
export function needsMemo(node: TicketsState, state: TicketState, now: Instant): boolean {
  if (memoDue(node, state, now) !== undefined) return true
  return (
    holdsTicket(node, state, now) &&
    replicatedOn(node, state.ticket).some(
      (service) =>
        !isCertain(node, service) &&
        memoHasSet(node, state, service.name) &&
        silentVoters(node, service).length > 0,
    )
  )
}
