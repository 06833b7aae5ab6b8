/**
 * The witness's part in remembering which replicas are in sync (SPEC RS25, RS26).
 *
 * An "in-sync set" lists the nodes that have every acknowledged write of a service. A node of another site
 * leaves it only when a majority of the ticket's voters has stored the change, and a new holder of the ticket
 * asks enough voters to learn of it (`set-reports.ts`). When two sites lose contact, that majority is the
 * holder and the witness. The witness knows nothing of replicas, so the holder stores the sets in the "memo",
 * a text that the witness keeps with the ticket's lease. It is written with a claim for the witness's vote,
 * by compare-and-set on its version, and each reply shows it.
 *
 * This file decides what the holder writes, and reads the memo as the witness's set report. Two rules keep
 * that report true. The memo counts as a report only in the reply that brings the witness's vote, and expires
 * with that vote. And a service's first set is written only by a holder that is "certain", having learnt that
 * no newer set exists, so that an empty memo is not filled with a stale set. A write that is missing only
 * keeps a primary or a promotion waiting.
 *
 * A set is valid only if it names the ticket's current voters and descends from the sets that the sites have,
 * which is its "lineage" (`set-voters.ts`).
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

/** `lease` is from the reply that brought the vote. A memo without the service reports no set. */
export function noteWitnessReports(node: TicketsState, lease: LeaseSummary, until: Instant): void {
  const ticket = ticketOf(node, lease)
  if (ticket === undefined) return
  for (const set of setsIn(lease)) {
    const { service, number } = set
    const counts = isValidInMemo(node, set)
    noteSetReport(node, ticket, { voter: witnessVoter, service, epoch: lease.epoch, number, counts, until })
  }
}

/** Each reply shows the memo, so a site that lacks the data knows that before it claims. */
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
    // Only sets that name the voters are stored at the voters.
    if (set === undefined || !isAtVoters(node, set)) return []
    // The first set of this service.
    if (!memoHasSet(node, state, name)) return isCertain(node, service) ? [set] : []
    // This node would seal the memo with another key or in another form, so it is written afresh.
    if (memo.isStale && isCertain(node, service)) return [set]
    // Otherwise only this holder's own sets are written, if a node is leaving or quorum is forced. The claim
    // is repeated while the primary waits, because the vote that brought the report may have expired.
    return (set.leaving !== undefined || isForced(node)) && isOfThisGrant(node, state, set) ? [set] : []
  })
  if (due.length === 0) return undefined
  // A set of another lineage is dropped, or its number could outrank the one that replaces it.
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
