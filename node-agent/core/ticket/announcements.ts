/**
 * Holds back what a site announces until its next membership is sure to know of it (SPEC VL5): a vote for a
 * ticket, the release of a ticket, and the acknowledgement of an operator's command.
 *
 * Each of these has already been delivered to all members. With a majority of the site that is enough,
 * because the next membership with quorum includes one of them. But half of a site can have quorum through
 * the witness, and later the other half, with no node in common. The second half could then vote for another
 * site while the first half's vote is still counted, go on counting votes that the first half has released,
 * or ignore an acknowledged command. So such a membership (`view`) first writes its state to the "memo", a
 * record at the witness that the next one receives together with its quorum. An announcement (`MemoAct`)
 * waits here until that write is confirmed. If the membership ends first, the announcement is lost, but
 * nobody has relied on it:
 * - Without the vote, the claimant asks again.
 * - Without the release, the voters wait for their votes to expire.
 * - Without the acknowledgement, the node that took the command takes it up again in its next membership
 *   (`service/commands.ts`). If time runs out, the operator is told that the command may still take effect.
 *
 * A ticket is the right of one site to run some services, as in Booth, and epochs number its claims like
 * Raft's terms. Names that are sent: `pledge` is a site's vote, `mandate` a ticket, and `word` a set report,
 * in which a voter names the newest list of in-sync replicas that it has stored.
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

/**
 * Makes the announcement once the memo has the state that it depends on. A majority needs no memo, and
 * announces at once. So does a membership whose quorum an operator has forced, because it cannot wait for the
 * witness. It relies on the operator's assurance that the absent nodes are off, and writes the memo later,
 * before it returns to ordinary quorum.
 */
export function afterMemo(step: TicketsStep, act: MemoAct): void {
  const { node } = step
  if (!memoNeeded(node)) return performAct(step, act)
  updateView(node, (view) => ({ memo: { ...view.memo, acts: [...view.memo.acts, act] } }))
}

/**
 * Coordinator: makes the waiting announcements if the witness has confirmed a memo with the current state. If
 * it has not, `memoWritten` asks for the write. That state includes `plans`, the assignments of services that
 * the coordinator is about to make.
 */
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
    // The site's vote for itself waits for the memo too, because the other half must not vote against it.
    case "own-vote":
      return countVote(step, act.ticket, act.request, act.epoch)
    case "pledge-answer": {
      sendSetReports(step, act)
      // The highest epoch that this site has voted for, and the highest that it knows to have been released
      // with all services stopped.
      const { knownEpoch: known = epoch(0), releasedEpoch: released } = node.tickets.get(act.ticket) ?? {}
      const answer = { granted: true, epoch: act.epoch, known, reason: "" }
      return sendSiteMessage(step, act.to, {
        kind: "pledge-answer",
        id: act.request,
        ticket: act.ticket,
        ...answer,
        // `followsRelease` lets the claimant skip fencing. `released` rises only with a release which states
        // that no node of any site can still run the ticket's services (SPEC M11.6). If the claimant's epoch
        // is the very next one, no other holder can have started them since.
        ...(act.epoch > 1 && released === act.epoch - 1 && { followsRelease: true }),
        // A digest of the operator's standing orders, such as "keep this service stopped"; omitted if there
        // are none. If a new holder's orders differ, it asks for this site's before it acts (SPEC OR4).
        orders: node.orders.digest || undefined,
      })
    }
    // Tells the node that took an operator's command that it may acknowledge it.
    case "recorded":
      return order(step, { kind: "recorded", node: act.node, number: act.number })
    case "release":
      return announceRelease(step, act)
  }
}

/**
 * With its vote, a site names the newest in-sync set that it has stored for each service with replicas. So
 * the claimant learns which nodes have every acknowledged write (`set-reports.ts`, SPEC RS23).
 *
 * `counts` says whether the claimant may take the report as evidence that no newer set exists. That requires
 * a stored set that names the ticket's current voters. A site that is new or has lost its state has none, and
 * may have missed a set (SPEC RS26). `mark` is the highest position that the replicas are known to have had
 * on disk, by which the claimant can detect a replica that was restored from a backup.
 */
function sendSetReports(step: TicketsStep, vote: MemoAct & { readonly kind: "pledge-answer" }): void {
  const { node } = step
  const { to, request: id, epoch: voteEpoch } = vote
  // A member or the claimant runs an agent from before set reports. Sending none is safe, because a claimant
  // never takes a missing report as evidence. It goes by the sets in heartbeats then (SPEC RS29.3).
  if (Math.min(ringVersion(node), versionWith(node.sessions, to) ?? 0) < storesSetsAtVoters) return
  for (const { name: service } of replicatedOn(node, vote.ticket)) {
    const set = storedSet(node, service)
    const setReport = {
      id,
      service,
      epoch: voteEpoch,
      number: set?.number ?? noSet,
      counts: isAtVoters(node, set),
    }
    sendSiteMessage(step, to, { kind: "word", ...setReport, mark: markToSend(node, service) })
  }
}

/**
 * All members have stopped counting the ticket's votes, so the voters (the other sites and the witness) may
 * be freed. `stopped` says that no node can still run the ticket's services, and `next` is the site that
 * should claim the ticket. The other sites are told once, and the witness in each request until it answers
 * (`giveBack`). A voter that misses the release waits for its vote to expire.
 */
function announceRelease(step: TicketsStep, release: MemoAct & { readonly kind: "release" }): void {
  const { node } = step
  // With each heartbeat, a site reports its newest in-sync sets and the epoch up to which it makes no more,
  // which now includes the released one. The next holder may need both before it promotes a replica, so
  // sending them early shortens its wait (SPEC RS29).
  sendHeartbeatNow(step)
  const { ticket, epoch: endedEpoch, stopped, next = null } = release
  const { site } = node.self
  sendToOtherSites(step, { kind: "mandate-released", site, ticket, epoch: endedEpoch, stopped, next })
  const by = { kind: "site", site } as const
  giveBack(node, { kind: "release", name: ticketLease(ticket), epoch: endedEpoch, by, stopped })
}
