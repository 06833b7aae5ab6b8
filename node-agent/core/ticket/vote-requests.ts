import { type Instant, millis, type NodeId } from "../../../protocol/units.ts"
import { sendSiteMessage } from "../link/site-messages.ts"
import { hasQuorum, layoutsOf, siteStanding } from "../quorum/rights.ts"
import { isHeldUp } from "../quorum/view.ts"
import { markOf } from "../ring/marks.ts"
import { order } from "../ring/token.ts"
import { awaitsOrders } from "../step/order-state.ts"
import { boundTo, updateTicket } from "./site-vote.ts"
import type { TicketState, TicketsState, TicketsStep, VoteRequest } from "./state.ts"
import { orderFor } from "./vote-numbers.ts"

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
  const place = orderFor(node, state, boundTo(state, now), request)
  const { ticket, site, epoch: at, id } = request
  updateTicket(node, ticket, () => ({ ordering: { site, epoch: at, ...place } }))
  order(step, { kind: "pledge", ticket, site, ...place, epoch: at, request: { node: from, id } })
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
