import { type Instant, millis, type NodeId } from "../../../protocol/units.ts"
import { sendSiteMessage } from "../link/site-messages.ts"
import { hasQuorum, layoutsOf, siteStanding } from "../quorum/rights.ts"
import { isHeldUp } from "../quorum/view.ts"
import { markOf } from "../ring/marks.ts"
import { order } from "../ring/token.ts"
import { awaitsOrders } from "../step/orders/state.ts"
import { boundTo, updateTicket } from "./site-vote.ts"
import type { TicketState, TicketsState, TicketsStep, VoteRequest } from "./state.ts"

/**
 * Coordinator: orders the vote that `request` asks for, or answers why not. A site without quorum does
 * not answer.
 */
export function answerVoteRequest(step: TicketsStep, from: NodeId, request: VoteRequest): void {
  const { node, now } = step
  const state = node.tickets.get(request.ticket)
  if (state === undefined || !hasQuorum(node, now) || node.view?.coordinator !== node.self.id) return
  if (isHeldUp(node.view)) return
  // A new vote names the site's orders, so it waits for those of the members (SPEC OR4).
  if (from !== node.self.id && awaitsOrders(node) && boundTo(state, now)?.site !== request.site) return
  const refusal = refusalOf(step, state, request)
  if (refusal !== undefined) {
    const answer = { granted: false, epoch: request.epoch, known: state.knownEpoch, reason: refusal }
    if (from !== node.self.id)
      sendSiteMessage(step, from, {
        kind: "pledge-answer",
        id: request.id,
        ticket: request.ticket,
        ...answer,
      })
    return
  }
  const number = pledgeNumber(node, state, request, now)
  const { ticket, site, epoch: at, id } = request
  updateTicket(node, ticket, () => ({ ordering: { site, epoch: at, number } }))
  order(step, { kind: "pledge", ticket, site, number, epoch: at, request: { node: from, id } })
}

function refusalOf(step: TicketsStep, state: TicketState, request: VoteRequest): string | undefined {
  const { node, now } = step
  const bound = boundTo(state, now)
  if (differs(node, request)) return "configuration-differs"
  if (isCountedLonger(node, request)) return "counted-longer"
  if (bound !== undefined && bound.site !== request.site) return "pledged-to-other"
  if (state.ordering !== undefined && state.ordering.site !== request.site) return "pledging-to-other"
  if (!mayVote(node, now)) return "amnesia"
  // If several sites claim at once, the other voters choose one, and this site can then vote for it.
  if (state.claimingSince !== undefined && request.site !== node.self.site) return "claims-itself"
  // A vote that is being ordered is treated as given. A returning member may bring an old vote of the site,
  // which binds the site but is not renewed.
  const { pledge, ordering, knownEpoch } = state
  const highest = Math.max(knownEpoch, ordering?.epoch ?? 0)
  const isRenewal = [pledge, ordering].some(
    (vote) => vote?.site === request.site && vote.epoch === request.epoch && vote.epoch === highest,
  )
  return isRenewal || request.epoch > highest ? undefined : "epoch-too-low"
}

/**
 * Each site derives votes and durations from its own configuration. After a live change at either site, both
 * need the same one, whether a ring ordered it or, after a lost record, it came from a file (SPEC LC7).
 */
function differs(
  node: TicketsState,
  { site, voter = node.self.site, configuration, file }: VoteRequest,
): boolean {
  const { checksum, confirmed } = markOf(node)
  // The claimant's file places this node in another site, so the vote would be counted for that site.
  if (voter !== node.self.site) return true
  if (site === node.self.site || (!confirmed && configuration === undefined)) return false
  return (configuration ?? file) !== checksum
}

/** The vote TTL of releases that do not send one, unless their file sets another. */
const oldTtl = millis(10_000)

/**
 * A claimant with another file or other defaults may rely on the vote for longer than it binds this site, and
 * then gets no vote. No other voter would prevent a second holder, because the witness's vote may be idle
 * (SPEC M2, M12).
 */
function isCountedLonger(
  node: TicketsState,
  { site, configuration, file, ttl = oldTtl }: VoteRequest,
): boolean {
  if (site === node.self.site || (configuration ?? file) === markOf(node).checksum) return false
  return ttl > node.config.timings.mandateTtl
}

/** Members that lost their record are left out here: the view needs quorum without them (SPEC M9). */
export function mayVote(node: TicketsState, now: Instant): boolean {
  const { view } = node
  if (view === undefined) return false
  if (view.isForced === true) return true
  const remembering = view.voters.filter((member) => (view.amnesia.get(member) ?? now) <= now)
  const standing = siteStanding(layoutsOf(node, view), remembering)
  return (
    standing.kind === "majority-alone" ||
    (standing.kind === "needs-witness" && view.voice.deadline !== undefined && view.voice.deadline > now)
  )
}

/**
 * A renewed vote keeps its number. A new one gets a number above all that are known and all that an
 * earlier view can have given.
 */
function pledgeNumber(node: TicketsState, state: TicketState, request: VoteRequest, now: Instant): number {
  const { ordering } = state
  if (ordering !== undefined) return ordering.epoch === request.epoch ? ordering.number : ordering.number + 1
  const bound = boundTo(state, now)
  const renewed = bound !== undefined && bound.epoch === request.epoch && bound.number === state.pledgeNumber
  return renewed ? bound.number : Math.max(state.pledgeNumber + 1, firstNumber(node))
}

/**
 * Numbers stay below 2^53: 19 bits of quorum epoch, 24 of ring sequence, 10 for the votes of one view.
 */
const votesOfView = 2 ** 10

export const ringSequences = 2 ** 24

/** A witness chooses the quorum epoch, so it may exceed its bits. This leaves room to count on. */
const quorumEpochs = 2 ** 19 - 1

export const firstNumberMax = quorumEpochs * ringSequences * votesOfView

/**
 * Quorate views are ordered by quorum epoch and ring sequence, and so are the vote numbers that they issue. A
 * vote that a broken view ordered, and that no other member received, is therefore never mistaken for a vote
 * of a later view.
 */
function firstNumber(node: TicketsState): number {
  const sequence = Math.min(node.view?.ring.sequence ?? 0, ringSequences - 1)
  return (Math.min(node.ordered.voiceEpoch, quorumEpochs - 1) * ringSequences + sequence) * votesOfView
}
