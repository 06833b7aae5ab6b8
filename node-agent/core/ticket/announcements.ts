/**
 * Actions that may have to be recorded in the memo before they take effect (SPEC VL5): answering a vote
 * request, counting the site's own vote, and announcing a release.
 */

import { epoch } from "../../../protocol/units.ts"
import { storesSetsAtVoters } from "../../../protocol/version.ts"
import { ticketLease } from "../../../protocol/witness/lease.ts"
import { versionWith } from "../link/session.ts"
import { sendSiteMessage, sendToOtherSites } from "../link/site-messages.ts"
import { markToSend } from "../quorum/high-water.ts"
import { memoNeeded } from "../quorum/memo.ts"
import type { MemoAct } from "../quorum/state.ts"
import { updateView } from "../quorum/view.ts"
import { giveBack } from "../quorum/witness-state.ts"
import { noSet } from "../replicated/in-sync.ts"
import { order, ringVersion } from "../ring/token.ts"
import { sendHeartbeatNow } from "./in-sync-sites.ts"
import { memoWritten, type Plan } from "./memo-text.ts"
import { isAtVoters, replicatedOn, storedSet } from "./set-voters.ts"
import type { TicketsStep } from "./state.ts"
import { countVote } from "./votes.ts"

/** Performs the act once the memo has the state that it depends on, or immediately if no memo is needed. */
export function afterMemo(step: TicketsStep, act: MemoAct): void {
  const { node } = step
  if (!memoNeeded(node)) return performAct(step, act)
  updateView(node, (view) => ({ memo: { ...view.memo, acts: [...view.memo.acts, act] } }))
}

/** Coordinator: performs the waiting acts once everything they depend on is written. */
export function performWaitingActs(step: TicketsStep, plans: readonly Plan[]): void {
  const { node } = step
  const acts = node.view?.memo.acts ?? []
  if (acts.length === 0 || !memoWritten(step, plans)) return
  updateView(node, (view) => ({ memo: { ...view.memo, acts: [] } }))
  for (const act of acts) performAct(step, act)
}

function performAct(step: TicketsStep, act: MemoAct): void {
  const { node } = step
  switch (act.kind) {
    case "own-vote":
      return countVote(step, act.ticket, act.request, act.epoch)
    case "pledge-answer": {
      sendSetReports(step, act)
      const { knownEpoch: known = epoch(0), releasedEpoch: released } = node.tickets.get(act.ticket) ?? {}
      const answer = { granted: true, epoch: act.epoch, known, reason: "" }
      return sendSiteMessage(step, act.to, {
        kind: "pledge-answer",
        id: act.request,
        ticket: act.ticket,
        ...answer,
        ...(act.epoch > 1 && released === act.epoch - 1 && { followsRelease: true }),
        orders: node.orders.digest || undefined,
      })
    }
    case "recorded":
      return order(step, { kind: "recorded", node: act.node, number: act.number })
    case "release":
      return announceRelease(step, act)
  }
}

/** With its vote, a site names the in-sync sets that it has stored (SPEC RS23). */
function sendSetReports(step: TicketsStep, vote: MemoAct & { readonly kind: "pledge-answer" }): void {
  const { node } = step
  const { to, request: id, epoch: at } = vote
  if (Math.min(ringVersion(node), versionWith(node.sessions, to) ?? 0) < storesSetsAtVoters) return
  for (const { name: service } of replicatedOn(node, vote.ticket)) {
    const set = storedSet(node, service)
    const word = { id, service, epoch: at, number: set?.number ?? noSet, counts: isAtVoters(node, set) }
    sendSiteMessage(step, to, { kind: "word", ...word, mark: markToSend(node, service) })
  }
}

/** All members know that the ticket was given up, so the voters may learn it. */
function announceRelease(step: TicketsStep, release: MemoAct & { readonly kind: "release" }): void {
  const { node } = step
  // This tells the next site that this one has no newer data (SPEC RS29).
  sendHeartbeatNow(step)
  const { ticket, epoch: at, stopped, next = null } = release
  const { site } = node.self
  sendToOtherSites(step, { kind: "mandate-released", site, ticket, epoch: at, stopped, next })
  const by = { kind: "site", site } as const
  giveBack(node, { kind: "release", name: ticketLease(ticket), epoch: at, by, stopped })
}
