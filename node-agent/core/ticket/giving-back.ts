/**
 * The holder of a ticket gives the witness's vote back when the votes of sites are a majority again
 * (SPEC M14). Otherwise a successor would have to wait until a vote expires that no node needs.
 *
 * The witness keeps its vote as a lease. Giving it back makes that lease "idle" (`rest` in stored and sent
 * names), and any site can then get it at once. But every node of the holder counts the vote by its own
 * clock. If one still did, two sites could each count a majority. Hence three steps:
 * - With all nodes of the site in the ring, the coordinator sends `rest` in the ring's total order. It names
 *   the lease's "tag": its epoch and a counter that rises with each renewal.
 * - At receipt, each member cuts the vote down to one ring lease (`timings.lease`, the time for which a node
 *   may act after a rotation of the token), and ignores older votes that arrive late.
 * - At delivery, all members have received the message. The coordinator waits for one more ring lease, plus a
 *   margin for clock drift. Every vote up to that tag was requested before the message, so no node counts one
 *   any more. Then `claims.ts` may make the lease idle, provided that the tag is unchanged. A new tag would
 *   mean a new vote, on which a member may rely. The claim names the tag, so the witness ignores it too if a
 *   renewal has overtaken it (SPEC W4).
 *
 * If any step fails, the lease is not made idle early, and the vote simply expires.
 *
 * `words` is the stored name of set reports: what a voter said with its vote about the replicas that are in
 * sync. A `view` is a membership, and a "post" is a request to the witness. A lease is "awake" if its TTL is
 * above `restTtl`, that of an idle one.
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

/**
 * Posting intervals between two `rest` messages. Each costs two posts, so a WAN that flaps must not set the
 * pace.
 */
const restEvery = 5

/**
 * Coordinator: orders the members to drop the vote, and tells the witness when they have. Safety rests on
 * `reachesAllNodes` and the three steps. The other conditions only avoid losing the ticket or wasting posts.
 */
export function giveBackIfUnneeded(step: TicketsStep, state: TicketState): void {
  const { node, now } = step
  const { ticket, rest } = state
  // The last step: no member uses the vote any more, so the next post can make it idle.
  if (rest?.usedUntil !== undefined && rest.usedUntil <= now) {
    updateTicket(node, ticket, () => ({ rest: { ...rest, usedUntil: undefined } }))
    postSoon(node)
  }
  const lease = node.witness.watches.get(ticketLease(ticket))?.lease
  // There is nothing to give back unless the lease is awake, at this epoch, and this site's.
  if (lease === undefined || lease.ttl <= restTtl || lease.epoch !== state.epoch) return
  if (lease.holder?.kind !== "site" || lease.holder.site !== node.self.site) return
  // Members learn of the sites' votes from the token, up to `votesDelay` after the coordinator. A member that
  // dropped the witness's vote before then would lose the ticket, or ask for that vote again. So as long as
  // the witness is needed, the earliest time for `rest` (`nextRest`) is pushed to beyond that delay.
  const settled = after(now, millis(votesDelay(node) + node.config.timings.heartbeat))
  const isNeeded = needsWitness(node, state, now)
  if (isNeeded && state.nextRest < settled)
    updateTicket(node, ticket, () => ({ nextRest: after(settled, node.config.timings.heartbeat) }))
  // The vote is needed, or the token has not brought a new ticket's votes to all members yet.
  if (isNeeded || elapsed(state.gainedAt ?? now, now) < votesDelay(node)) return
  // It is too soon after the last need or the last `rest`, or this tag was given back already.
  if (now < state.nextRest || (rest !== undefined && sameTag(rest, lease))) return
  // A post that is under way may raise the tag, and the order would be wasted.
  if (node.witness.outstanding !== undefined) return
  // The last post failed. If the site needed the vote again, it might not get it back.
  if (node.witness.failures > 0) return
  // The vote is needed to store or read at the witness which replicas are in sync, or some node would not
  // drop it.
  if (needsMemo(node, state, now) || !reachesAllNodes(node)) return
  // This marks a `rest` as on its way round the ring, unless one is already.
  if (!beginAct(node, `rest:${ticket}`)) return
  order(step, { kind: "rest", ticket, epoch: lease.epoch, seq: lease.seq })
}

/** Whether every node that may count the vote would receive `rest` and obey it. */
function reachesAllNodes(node: TicketsState): boolean {
  const { config, self, view } = node
  // A change of the configuration is under way (`proposed`, `joint`), so it is open which nodes the site has.
  if (view === undefined || view.proposed !== undefined || view.joint !== undefined) return false
  // A node may have been removed from the site, and may still run with the vote. The state file records that
  // until any such vote has expired (SPEC M14.6, M14.7).
  if (node.durable.state.votesChanged === true) return false
  // A member may know of further nodes, or runs an agent that does not know `rest`.
  if (!haveSameConfiguration(node) || ringVersion(node) < givesVotesBack) return false
  return config.nodes.every(({ id, site }) => site !== self.site || view.members.includes(id))
}

/**
 * At receipt. The vote is kept for one ring lease, because this node may already have told its services that
 * they can act for that long. The witness's set reports end at once (SPEC RS23). From now on, a vote of the
 * witness that was requested before `droppedAt` is ignored. An earlier `rest` is forgotten, and this one is
 * recorded only at delivery.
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

/**
 * At delivery: every node of the site has received `rest`, so none uses the vote beyond one ring lease from
 * now. `leaseStretched` is that time with the margin for clock drift. Only the coordinator that sent the
 * message goes on. An order ends with its ring, so a smaller ring, which may lack a node that has the vote,
 * never delivers it.
 */
export function afterRest(
  { node, now }: TicketsStep,
  origin: NodeId,
  { ticket, epoch, seq }: LeaseTag & { readonly ticket: Ticket },
): void {
  if (origin !== node.self.id) return
  endAct(node, `rest:${ticket}`)
  // After a long need for the witness (`isNeedLasting`), the next `rest` waits at least the vote's full TTL.
  const pause = Math.max(
    restEvery * node.witness.interval,
    isNeedLasting(node, now) ? node.config.timings.voiceTtl : 0,
  )
  updateTicket(node, ticket, () => ({
    rest: { epoch, seq, usedUntil: after(now, node.leaseStretched) },
    nextRest: after(now, millis(pause)),
  }))
}

/**
 * Whether no node of the site relies on the witness's lease any more: `rest` was delivered, the wait after it
 * is over (`usedUntil` is cleared), and the lease still has the tag that was given back.
 */
export function isGivenBack(node: TicketsState, { ticket, rest, droppedAt }: TicketState): boolean {
  const watch = node.witness.watches.get(ticketLease(ticket))
  if (watch === undefined || rest === undefined || droppedAt === undefined) return false
  // The tag must have been seen before `rest` was received, because a witness that was replaced or rolled
  // back may issue the same tag a second time (SPEC W6.7).
  return rest.usedUntil === undefined && sameTag(rest, watch) && watch.since <= droppedAt
}
