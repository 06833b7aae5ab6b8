/** A force is completed as soon as the ordinary votes give the site all rights that it uses (SPEC FQ9). */

import { viewStanding, winsTicket } from "../../../protocol/configuration/votes.ts"
import { decidesAlone } from "../quorum/force-rules.ts"
import { hasQuorum, votedQuorumUntil } from "../quorum/rights.ts"
import { beginAct, isDriving, updateView } from "../quorum/view.ts"
import { postSoon } from "../quorum/witness-state.ts"
import { order } from "../ring/token.ts"
import type { ServiceState, ServiceStep } from "../service/state.ts"
import { forgetHeld } from "../step/force-changes.ts"
import type { ForceOutcome } from "../step/force-state.ts"
import { report } from "../step/notices.ts"
import { persist } from "../step/step.ts"
import { wantsToClaim, witnessInReach } from "../ticket/claim-policy.ts"
import { isHeard } from "../ticket/in-sync-sites.ts"
import { memoText } from "../ticket/memo-text.ts"
import { isOfThisGrant, isStoredByVoters } from "../ticket/set-reports.ts"
import { otherSitesOf, replicatedOn, storedSet } from "../ticket/set-voters.ts"
import type { TicketState } from "../ticket/state.ts"
import { holdsTicket, isForeignTicket, needsTicket, votesStatus, witnessVoter } from "../ticket/votes.ts"

/** The tickets that this site and others may hold. */
export function sharedTickets(node: ServiceState): readonly TicketState[] {
  return [...node.tickets.values()].filter(
    ({ ticket }) => needsTicket(node, ticket) && !isForeignTicket(node, ticket),
  )
}

/** Whether this site and the voters that answer are a majority. */
export function hasVoters(node: ServiceState, { ticket }: TicketState, hasWitness: boolean): boolean {
  const voting = otherSitesOf(node, ticket).filter((site) => {
    const { kind } = viewStanding(node.config, site, node.sites.get(site)?.members ?? [])
    return isHeard(node, site) && (kind === "majority-alone" || (kind === "needs-witness" && hasWitness))
  })
  return winsTicket(node.config, ticket, [node.self.site, ...voting], hasWitness)
}

export function completeIfDue(step: ServiceStep): void {
  const { node, now } = step
  const { view } = node
  if (view === undefined || !decidesAlone(node) || !isDriving(node) || !hasQuorum(node, now)) return
  if ((votedQuorumUntil(node) ?? now) <= now || view.settling.size + view.assigning.size > 0) return
  if (!hasVotedTickets(step)) return
  if (view.standing.kind === "needs-witness" && view.memo.stored?.text !== memoText(node, [])) return
  if (beginAct(node, "unforce")) order(step, { kind: "unforce" })
}

/** Whether no ticket depends on the force any more. */
export function hasVotedTickets(step: ServiceStep): boolean {
  const { node, now } = step
  const { failures, reason, lastReply = 0 } = node.witness
  const answers = failures === 0 && reason === undefined && lastReply > (node.forced?.since ?? now)
  return sharedTickets(node).every((state) => {
    if (!holdsTicket(node, state, now))
      return !wantsToClaim(step, state) && hasVoters(node, state, answers && witnessInReach(step, state))
    const vote = state.votes.get(witnessVoter)
    const hasWitness = vote?.epoch === state.epoch && vote.until > now
    const areSetsStored = replicatedOn(node, state.ticket).every((service) => {
      const set = storedSet(node, service.name)
      return set === undefined || !isOfThisGrant(node, state, set) || isStoredByVoters(node, service, set)
    })
    return (
      areSetsStored && winsTicket(node.config, state.ticket, votesStatus(node, state, now).voters, hasWitness)
    )
  })
}

/** From this write on, a restart no longer undoes the force. Returns undefined if there is no force. */
export function storeOutcome(step: ServiceStep, outcome: ForceOutcome): number | undefined {
  const id = step.node.forced?.force.id
  return id === undefined ? undefined : persist(step, { beforeForce: undefined, pastForce: { id, outcome } })
}

export function dropForce(step: ServiceStep, outcome: ForceOutcome): void {
  storeOutcome(step, outcome)
  forgetHeld(step.node)
}

/** All members have stored the end. */
export function afterUnforce(step: ServiceStep): void {
  const { node } = step
  if (node.forced?.force.anchor === node.self.id)
    report(step, "quorum-force-ended", node.self.site, "enough voters are back")
  forgetHeld(node)
  updateView(node, () => ({ isForced: false }))
  postSoon(node)
}
