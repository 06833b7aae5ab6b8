/**
 * A holder gives the witness's vote back as soon as the votes of sites are a majority again (SPEC M14).
 * Otherwise the next site would have to wait for a vote that no node needs.
 */

import { after, elapsed, millis, type NodeId, type Ticket } from "../../../protocol/units.ts"
import { givesVotesBack } from "../../../protocol/version.ts"
import { type LeaseTag, restTtl, sameTag, ticketLease } from "../../../protocol/witness/lease.ts"
import { beginAct, endAct } from "../quorum/view.ts"
import { postSoon } from "../quorum/witness-state.ts"
import { haveSameConfiguration } from "../ring/marks.ts"
import { order, ringVersion } from "../ring/token.ts"
import { withEntry } from "../step/step.ts"
import { isNeedLasting } from "./brief-votes.ts"
import { updateTicket } from "./site-vote.ts"
import type { TicketState, TicketsState, TicketsStep } from "./state.ts"
import { needsMemo } from "./ticket-memo.ts"
import { witnessVoter } from "./votes.ts"
import { needsWitness, votesDelay } from "./waking.ts"

/** Posting intervals between two orders. Each costs two posts, so a WAN that flaps must not set the pace. */
const restEvery = 5

/** Coordinator: orders the members to drop the vote, and tells the witness when they have. */
export function giveBackIfUnneeded(step: TicketsStep, state: TicketState): void {
  const { node, now } = step
  const { ticket, rest } = state
  if (rest?.usedUntil !== undefined && rest.usedUntil <= now) {
    updateTicket(node, ticket, () => ({ rest: { ...rest, usedUntil: undefined } }))
    postSoon(node)
  }
  const lease = node.witness.watches.get(ticketLease(ticket))?.lease
  if (lease === undefined || lease.ttl <= restTtl || lease.epoch !== state.epoch) return
  if (lease.holder?.kind !== "site" || lease.holder.site !== node.self.site) return
  // A member that still lacks the votes of the sites would lose the ticket, or wake the vote again.
  const settled = after(now, millis(votesDelay(node) + node.config.timings.heartbeat))
  const isNeeded = needsWitness(node, state, now)
  if (isNeeded && state.nextRest < settled)
    updateTicket(node, ticket, () => ({ nextRest: after(settled, node.config.timings.heartbeat) }))
  if (isNeeded || elapsed(state.gainedAt ?? now, now) < votesDelay(node)) return
  if (now < state.nextRest || (rest !== undefined && sameTag(rest, lease))) return
  // A post that is under way may raise the tag, and the order would be wasted.
  if (node.witness.outstanding !== undefined) return
  // A witness that does not answer could not be woken again.
  if (node.witness.failures > 0) return
  if (needsMemo(node, state, now) || !isWhole(node)) return
  if (!beginAct(node, `rest:${ticket}`)) return
  order(step, { kind: "rest", ticket, epoch: lease.epoch, seq: lease.seq })
}

/** An absent or removed node would keep the vote, and so would an older agent. */
function isWhole(node: TicketsState): boolean {
  const { config, self, view } = node
  if (view === undefined || view.proposed !== undefined || view.joint !== undefined) return false
  if (node.durable.state.votesChanged === true) return false
  if (!haveSameConfiguration(node) || ringVersion(node) < givesVotesBack) return false
  return config.nodes.every(({ id, site }) => site !== self.site || view.members.includes(id))
}

/**
 * At receipt. The vote is kept for L, because the lease files that rest on it last that long. The witness's
 * set reports end at once (SPEC RS23).
 */
export function receiveRest({ node, now }: TicketsStep, ticket: Ticket): void {
  const end = after(now, node.config.timings.lease)
  updateTicket(node, ticket, ({ votes, words }) => {
    const vote = votes.get(witnessVoter)
    return {
      votes: vote && vote.until > end ? withEntry(votes, witnessVoter, { ...vote, until: end }) : votes,
      ...(words && { words: words.filter(({ voter }) => voter !== witnessVoter) }),
      droppedAt: now,
      rest: undefined,
    }
  })
}

/** At delivery: every node of the site has received the order, so none uses the vote after L'. */
export function afterRest(
  { node, now }: TicketsStep,
  origin: NodeId,
  { ticket, epoch, seq }: LeaseTag & { readonly ticket: Ticket },
): void {
  if (origin !== node.self.id) return
  endAct(node, `rest:${ticket}`)
  const pause = Math.max(
    restEvery * node.witness.interval,
    isNeedLasting(node, now) ? node.config.timings.voiceTtl : 0,
  )
  updateTicket(node, ticket, () => ({
    rest: { epoch, seq, usedUntil: after(now, node.leaseStretched) },
    nextRest: after(now, millis(pause)),
  }))
}

/** Whether no node of the site relies on the witness's current entry any more. */
export function isGivenBack(node: TicketsState, { ticket, rest, droppedAt }: TicketState): boolean {
  const watch = node.witness.watches.get(ticketLease(ticket))
  if (watch === undefined || rest === undefined || droppedAt === undefined) return false
  // An accepted witness may issue the tag a second time (SPEC W6.7).
  return rest.usedUntil === undefined && sameTag(rest, watch) && watch.since <= droppedAt
}
