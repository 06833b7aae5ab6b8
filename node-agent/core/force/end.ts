/**
 * Decides when a forced quorum is no longer needed, and ends it without stopping a service (SPEC FQ9).
 *
 * Under a force, an operator has vouched that the absent nodes are off. The membership acts without their
 * votes, and need not store its decisions at other voters. Ending the force is safe once an ordinary
 * membership could be in the same position:
 *
 * 1. Ordinary votes give the site quorum and each ticket that it holds, so no right depends on the force.
 * 2. What was decided meanwhile is stored where a successor would look for it. If quorum needs the witness,
 *    the site's checkpoint there (the *memo*) is up to date. And a majority of the ticket's voters has each
 *    in-sync set (the replicas that have every acknowledged write) that the site has made under the
 *    force.
 *
 * Enough voters must also answer for each ticket that the site may hold but does not, so that the services of
 * that ticket can still start afterwards.
 *
 * The coordinator then sends `unforce` in the ring's total order. From that moment it stores new decisions at
 * the voters first, so that none escapes the second condition. Each member stores the outcome when it
 * receives the message, and a member that restarts before that write undoes the force (`undo.ts`). Once the
 * message is delivered, the ordinary rules apply, so a vote that was lost in the meantime costs the site its
 * rights as it would without a force.
 */

import { viewStanding, winsTicket } from "../../../protocol/configuration/votes.ts"
import { elapsed, type Instant } from "../../../protocol/units.ts"
import { possibleOwners } from "../configuration/removed-services.ts"
import { decidesAlone } from "../quorum/force-rules.ts"
import { hasQuorum, votedQuorumUntil } from "../quorum/rights.ts"
import { beginAct, isDriving, updateView } from "../quorum/view.ts"
import { postSoon } from "../quorum/witness-state.ts"
import { order } from "../ring/token.ts"
import type { ServiceState, ServiceStep } from "../service/state.ts"
import { closeForce } from "../step/force-changes.ts"
import type { ForceOutcome } from "../step/force-state.ts"
import { persist } from "../step/step.ts"
import { wantsToClaim, witnessInReach } from "../ticket/claim-policy.ts"
import { isHeard } from "../ticket/in-sync-sites.ts"
import { memoText } from "../ticket/memo-text.ts"
import { reportsOn } from "../ticket/set-reports.ts"
import { otherSitesOf, replicatedOn, storedSet } from "../ticket/set-voters.ts"
import type { TicketState } from "../ticket/state.ts"
import {
  holdsTicket,
  isForeignTicket,
  needsTicket,
  ticketOfSitesUntil,
  votesStatus,
  witnessVoter,
} from "../ticket/votes.ts"
import { doubtedHistories, isDoubted, isSetOf, mayHoldTicket, storeDoubts } from "./doubts.ts"

/** The tickets that this site and others may hold. */
export function sharedTickets(node: ServiceState): readonly TicketState[] {
  return [...node.tickets.values()].filter(
    ({ ticket }) => needsTicket(node, ticket) && !isForeignTicket(node, ticket),
  )
}

/** In ms. A node that abstains asks for the outcome of its force once a second. */
const abstainsFor = 5_000

/**
 * Whether this site, the other sites that are heard and could be quorate, and the witness if it answers, are
 * a majority of the ticket's voters. This is an estimate, which assumes that the other sites reach the
 * witness if this one does. It grants nothing, so an error can only leave a service waiting for votes.
 */
export function hasVoters(node: ServiceState, { ticket }: TicketState, hasWitness: boolean): boolean {
  const voting = otherSitesOf(node, ticket).filter((site) => {
    const { members = [], abstainedAt } = node.sites.get(site) ?? {}
    if (abstainedAt !== undefined && elapsed(abstainedAt, node.steppedAt) < abstainsFor) return false
    const { kind } = viewStanding(node.config, site, members)
    return isHeard(node, site) && (kind === "majority-alone" || (kind === "needs-witness" && hasWitness))
  })
  return winsTicket(node.config, ticket, [node.self.site, ...voting], hasWitness)
}

/** Orders the end of the force once the conditions above hold. */
export function completeIfDue(step: ServiceStep): void {
  const { node, now } = step
  const { view } = node
  // `decidesAlone` is true in a forced membership (`view`) until the end of the force is ordered.
  if (view === undefined || !decidesAlone(node)) return
  // Only the coordinator decides, and only while it has quorum and no change of ring, role or grant is under
  // way (`isDriving`).
  if (!isDriving(node) || !hasQuorum(node, now)) return
  // The force stays while the membership would have no quorum by real votes alone.
  if ((votedQuorumUntil(node) ?? now) <= now) return
  // The checks below would miss an in-sync set or an assignment that is ordered but not yet delivered.
  if (view.settling.size + view.assigning.size > 0) return
  // The force stays while a ticket depends on it.
  if (!hasVotedTickets(step)) return
  // The force stays until the memo at the witness describes the current state. A majority needs no memo,
  // because it shares a node with any later quorate membership.
  if (view.standing.kind === "needs-witness" && view.memo.stored?.text !== memoText(node, [])) return
  if (wouldMisleadWitness(node, now)) return
  // `beginAct` marks the message as under way, which ends `decidesAlone` at once.
  if (beginAct(node, "unforce")) order(step, { kind: "unforce" })
}

/**
 * Whether the witness would be the only voter that a successor shares with this membership, and would vouch
 * for a set that is out of date (SPEC FQ9.1). It gets no marks during a force, so it knows of no doubt.
 */
function wouldMisleadWitness(node: ServiceState, now: Instant): boolean {
  return node.config.services.some((service) => {
    const state = node.tickets.get(service.ticket)
    if (service.replicas !== true || state === undefined) return false
    if (!mayHoldTicket(node, service, node.self.site)) return false
    if (!isDoubted(node, service)) return false
    if (node.view?.standing.kind === "needs-witness") return true
    if (holdsTicket(node, state, now) && (ticketOfSitesUntil(node, state) ?? now) <= now) return true
    // A site whose own quorum needs the witness does not count here either.
    return !hasVoters(node, state, false)
  })
}

/**
 * Whether a service of a ticket that the site has lost may still run here. No voter has seen the forced
 * epoch, so the next claim could seem to follow an old release, and skip the fencing (SPEC FQ9.2).
 */
function mayBeInUse(node: ServiceState, { ticket }: TicketState): boolean {
  return node.config.services.some(
    (each) => each.ticket === ticket && possibleOwners(node, each.name).length > 0,
  )
}

/** Whether no ticket depends on the force any more. */
export function hasVotedTickets(step: ServiceStep): boolean {
  const { node, now } = step
  const { failures, reason, lastReply = 0 } = node.witness
  // Only a reply since the force began shows that the witness is back. No post may have failed since, and the
  // witness must have no `reason` to refuse claims.
  const doesWitnessAnswer = failures === 0 && reason === undefined && lastReply > (node.forced?.since ?? now)
  return sharedTickets(node).every((state) => {
    if (!areSetsStored(node, state)) return false
    // Not held here. If the site is about to ask for the ticket (`wantsToClaim`), the force stays until it
    // has it. And an ordinary claim must be possible, or the ticket's services could not start once the force
    // has ended. The witness counts only if it may give this site its vote (`witnessInReach`).
    if (!holdsTicket(node, state, now))
      return (
        !wantsToClaim(step, state) &&
        !mayBeInUse(node, state) &&
        hasVoters(node, state, doesWitnessAnswer && witnessInReach(step, state))
      )
    // The site holds the ticket, perhaps only by the force. The unexpired votes at the current epoch must be
    // a majority: those of the sites (`votesStatus`) and that of the witness.
    const vote = state.votes.get(witnessVoter)
    const hasWitness = vote?.epoch === state.epoch && vote.until > now
    return winsTicket(node.config, state.ticket, votesStatus(node, state, now).voters, hasWitness)
  })
}

/**
 * Whether a majority of the ticket's voters has each set that the site has made under the force. They name
 * their sets with their votes, and sites also do so with their heartbeats. A heartbeat is proof enough,
 * because a site names a set only when its members' disks, and its memo if it needs one, have it (SPEC RS5).
 */
function areSetsStored(node: ServiceState, state: TicketState): boolean {
  return replicatedOn(node, state.ticket).every(({ name }) => {
    const set = storedSet(node, name)
    if (set === undefined || node.forced === undefined || !isSetOf(node, set, node.forced.force)) return true
    const hasNamed = (voter: string) =>
      reportsOn(state, name).some((report) => report.voter === voter && report.number === set.number)
    const sites = otherSitesOf(node, state.ticket).filter(
      (site) => hasNamed(site) || node.sites.get(site)?.replicas.get(name)?.set?.number === set.number,
    )
    return winsTicket(node.config, state.ticket, [node.self.site, ...sites], hasNamed(witnessVoter))
  })
}

/**
 * Stores the outcome, and deletes the state that a restart would go back to (`beforeForce`). So from this
 * write on, a restart no longer undoes the force. Returns the write's number; undefined: there is no force.
 */
export function storeOutcome(step: ServiceStep, outcome: ForceOutcome): number | undefined {
  const id = step.node.forced?.force.id
  if (id === undefined) return undefined
  // A doubt that came as a mark is in no record yet, and this node is about to vote (SPEC FQ10.6).
  storeDoubts(step, doubtedHistories(step.node))
  return persist(step, { beforeForce: undefined, pastForce: { id, outcome } })
}

/**
 * Ends the force on a node outside the forced membership, which gets no ordered message. The caller has
 * learned the outcome from a peer or the witness (`notices.ts`). Either the force was completed, or it was at
 * another site, so this node has nothing to undo. `closeForce` makes it stop obeying the force.
 */
export function dropForce(step: ServiceStep, outcome: ForceOutcome): void {
  storeOutcome(step, outcome)
  closeForce(step)
}

/**
 * `unforce` is delivered, so all members have stored the end. The next post tells the witness.
 */
export function afterUnforce(step: ServiceStep): void {
  const { node } = step
  closeForce(step)
  updateView(node, () => ({ isForced: false }))
  postSoon(node)
}
