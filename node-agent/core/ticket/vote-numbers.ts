/**
 * Numbers the votes that a site gives for a ticket, so that its nodes agree which one is the latest
 * (SPEC M5).
 *
 * A site's vote binds it to one claimant of the ticket at a time, and every member stores it. When rings
 * merge, their members may bring different votes, and the latest one wins. A plain counter would not do. A
 * membership (`view`) may break after it has ordered a vote that only one member has stored, and that was
 * never announced. When that member returns, its vote must lose against those of later memberships, which
 * never knew it. Otherwise the site would forget a vote that a holder still counts on.
 *
 * Memberships with quorum are ordered by their quorum epoch, which rises when the witness lends its vote to a
 * new one (stored as `voiceEpoch`), and then by their ring sequence. These two are the leading parts of a
 * vote's number, and a counter is the last. So each membership has its own range of numbers, above the ranges
 * of all earlier memberships, and its votes beat theirs without knowing them.
 *
 * That fails if the quorum epoch or the ring sequence outgrows its bits, or if a counter nears the next
 * range. A vote then also names its membership. Two votes that both name one are compared by membership
 * first, and any other pair by number alone. A number without a membership is always in the lower half of its
 * own range, so the range of a later membership is still above it. The argument fails if older agents ignore
 * the named membership, or if the next membership learns nothing of 512 votes in a row (SPEC M5.1.3).
 *
 * A vote's "place" is its number together with its membership, if it names one. `pledge` is the stored name
 * of a site's vote, `pledgeNumber` is the highest number that this node knows, and `ordering` is a vote that
 * is still on its way round the ring.
 */

import type { VoteOrder, VoteView } from "../step/durable.ts"
import type { SiteVote, TicketState, TicketsState, VoteRequest } from "./state.ts"

/** Numbers stay below 2^53: 19 bits of quorum epoch, 24 of ring sequence, 10 for the votes of one view. */
const votesOfView = 2 ** 10

const ringSequences = 2 ** 24

/** This is one less than the bits allow, so that numbers can still rise above the last range. */
const quorumEpochs = 2 ** 19 - 1

export const firstNumberMax = quorumEpochs * ringSequences * votesOfView

/**
 * A vote names its membership once the numbers are this close to the next range. The margin covers the votes
 * that the next membership may never learn of.
 */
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
 * The place of the vote that `request` asks for. A renewal keeps its place, unless an earlier membership may
 * have ordered a later vote. A new vote comes after all that are known. `bound` is the vote that binds the
 * site.
 */
export function orderFor(
  node: TicketsState,
  state: TicketState,
  bound: SiteVote | undefined,
  request: VoteRequest,
): VoteOrder {
  const { ordering } = state
  // The request repeats the one whose vote is under way.
  if (ordering?.epoch === request.epoch) return orderOf(ordering)
  // A request for another epoch takes the next number after the vote that is under way. Both votes are for
  // the same site, because the caller refuses any other site meanwhile.
  if (ordering !== undefined) return newOrder(node, state, ordering.number + 1)
  const isRenewal = bound?.epoch === request.epoch && bound.number === state.pledgeNumber
  // A renewal that keeps its place needs no write to disk. Any other vote takes a number that is no lower
  // than the start of this membership's range, which puts it after the unknown votes of earlier ones.
  if (isRenewal && isUncontested(node, bound)) return orderOf(bound)
  return newOrder(node, state, Math.max(state.pledgeNumber + 1, firstNumber(viewOf(node))))
}

/**
 * Whether the vote lasted until all earlier memberships had lost quorum. Otherwise it may have expired at one
 * of their coordinators, and an absent node may have stored the vote that followed it (SPEC M5.5).
 *
 * No membership can have voted for another site before `uncontestedUntil` (`site-vote.ts`). The earlier ones
 * have lost quorum once their ring leases have ended (`activateAt`) and, if this one needs the witness, once
 * the witness has lent it its vote (`grantedAt`).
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
  // After nodes have lost their state files, this membership may rank below the one that the last vote names
  // (SPEC V12). The new vote then names that one too, so that its higher number decides.
  return { number, view: last?.view !== undefined && compareViews(last.view, view) > 0 ? last.view : view }
}

/**
 * Whether the number alone puts a new vote after those of all earlier memberships, so that the vote need not
 * name its own. `highest` is the highest number that is known, and `last` the latest vote.
 */
function showsView(number: number, view: VoteView, highest: number, last: VoteOrder | undefined): boolean {
  const [quorumEpoch, sequence] = view
  // The membership does not fit into the bits.
  if (quorumEpoch >= quorumEpochs - 1 || sequence >= ringSequences - 1) return false
  const first = firstNumber(view)
  // For the first vote of this membership, all known numbers must be more than the margin below its range.
  if (number === first) return highest < first - margin
  // A further vote must follow one of this membership that names none, and stay in the range's lower half.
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
