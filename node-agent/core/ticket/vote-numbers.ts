/**
 * Numbers and orders the votes of a site for a ticket (SPEC M5).
 *
 * A view may break after it has ordered a vote that only one member has stored. When that member returns, its
 * vote must lose against those of later views, which never knew it. Quorate views are ordered by quorum epoch
 * and ring sequence, so these are the leading parts of a vote's number. An old cluster outgrows their bits.
 * Its votes then name their view, and the views are compared before the numbers.
 */

import type { VoteOrder, VoteView } from "../step/durable.ts"
import type { SiteVote, TicketState, TicketsState, VoteRequest } from "./state.ts"

/** Numbers stay below 2^53: 19 bits of quorum epoch, 24 of ring sequence, 10 for the votes of one view. */
const votesOfView = 2 ** 10

const ringSequences = 2 ** 24

/** One less than the bits allow, which leaves room to count on. */
const quorumEpochs = 2 ** 19 - 1

export const firstNumberMax = quorumEpochs * ringSequences * votesOfView

/** Votes name their view this many numbers before they run into those of the next view. */
const margin = votesOfView / 2

/** Positive if `a` is the later vote, and 0 if both have the same place. */
export function compareVotes(a: VoteOrder, b: VoteOrder): number {
  return (a.view && b.view && compareViews(a.view, b.view)) || a.number - b.number
}

function compareViews([epochA, sequenceA]: VoteView, [epochB, sequenceB]: VoteView): number {
  return epochA - epochB || sequenceA - sequenceB
}

/** The fields that order a vote, without its others. */
export function orderOf({ number, view }: VoteOrder): VoteOrder {
  return view === undefined ? { number } : { number, view }
}

/**
 * A renewed vote keeps its place, unless an earlier view may have ordered a later one. A new vote comes after
 * all that are known and all that an earlier view can have given. `bound` is the vote that binds the site.
 */
export function orderFor(
  node: TicketsState,
  state: TicketState,
  bound: SiteVote | undefined,
  request: VoteRequest,
): VoteOrder {
  const { ordering } = state
  if (ordering?.epoch === request.epoch) return orderOf(ordering)
  if (ordering !== undefined) return newOrder(node, state, ordering.number + 1)
  const isRenewal = bound?.epoch === request.epoch && bound.number === state.pledgeNumber
  if (isRenewal && isUncontested(node, bound)) return orderOf(bound)
  return newOrder(node, state, Math.max(state.pledgeNumber + 1, firstNumber(viewOf(node))))
}

/**
 * Whether the vote lasted until all earlier views had lost quorum. Otherwise it may have expired at one of
 * their coordinators, and an absent node may have stored the vote that followed it (SPEC M5).
 */
function isUncontested({ view }: TicketsState, { uncontestedUntil }: SiteVote): boolean {
  if (view === undefined || uncontestedUntil === undefined) return false
  return uncontestedUntil > Math.max(view.activateAt, view.voice.grantedAt ?? view.activateAt)
}

function newOrder(node: TicketsState, state: TicketState, number: number): VoteOrder {
  const view = viewOf(node)
  const stored = node.durable.state.pledges.find(({ ticket }) => ticket === state.ticket)
  const last = state.ordering ?? state.pledge ?? stored
  if (showsView(number, view, state.pledgeNumber, last)) return { number }
  // After lost records, a view may be lower than an earlier one (SPEC V12).
  return { number, view: last?.view !== undefined && compareViews(last.view, view) > 0 ? last.view : view }
}

/**
 * Whether the number alone puts a new vote after those of all earlier views. `highest` is the highest number
 * that is known, and `last` the latest vote.
 */
function showsView(number: number, view: VoteView, highest: number, last: VoteOrder | undefined): boolean {
  const [quorumEpoch, sequence] = view
  if (quorumEpoch >= quorumEpochs - 1 || sequence >= ringSequences - 1) return false
  const first = firstNumber(view)
  if (number === first) return highest < first - margin
  const followsOwnVote = last !== undefined && last.view === undefined && last.number >= first
  return followsOwnVote && number < first + margin
}

function viewOf({ ordered, view }: TicketsState): VoteView {
  return [ordered.voiceEpoch, view?.ring.sequence ?? 0]
}

function firstNumber([quorumEpoch, sequence]: VoteView): number {
  const leading =
    Math.min(quorumEpoch, quorumEpochs - 1) * ringSequences + Math.min(sequence, ringSequences - 1)
  return leading * votesOfView
}
