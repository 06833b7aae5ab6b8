/** The memo of a ticket at the witness, which holds the witness's set reports (SPEC RS25, RS26). */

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
  if (typeof memo !== "object" || !holdsTicket(node, state, now)) return undefined
  const due = replicatedOn(node, state.ticket).flatMap((service) => {
    const { name } = service
    const set = storedSet(node, name)
    if (set === undefined || !isAtVoters(node, set)) return []
    if (!memoHasSet(node, state, name)) return isCertain(node, service) ? [set] : []
    if (memo.isStale && isCertain(node, service)) return [set]
    // The claim is repeated while writes wait, because the vote that brought the report may have expired.
    return (set.leaving !== undefined || isForced(node)) && isOfThisGrant(node, state, set) ? [set] : []
  })
  if (due.length === 0) return undefined
  const kept = memo.sets.filter(
    (set) => isOfLineage(node, set) || !due.some(({ service }) => service === set.service),
  )
  return { base: memo.version, text: asciiJson(withSets(kept, due)) }
}

/** Whether the holder wakes the witness's vote: to write the memo, or for a report that a site lacks. */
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
