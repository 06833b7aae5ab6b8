/**
 * Removes a forced quorum that was never completed from the stored state, when the agent starts (SPEC FQ8).
 *
 * An operator can tell one node, the *anchor*, that the absent nodes are off. Its site then acts without
 * their votes, and raises its epochs far above theirs. This *force* is kept in memory only, and the others
 * may have continued without knowing of it. If this node came back with the decisions that it made at the
 * forced epochs, they would outrank theirs. So the state from before the force was saved (`beforeForce`), and
 * a start puts back:
 *
 * - the site's votes for itself (`pledges`) and the epochs of those tickets. No other site counts these
 *   votes. Votes for other sites stay, because those sites may rely on them.
 * - each in-sync set (the replicas that have every acknowledged write) that follows from a loss of data that
 *   an operator accepted under the force. Such a set began a new *history* of the database. Its writes are
 *   not dropped silently, because the next promotion needs an accepted loss again (`afterUndo`).
 *
 * Other sets stay. Until a loss is accepted, a side that depends on the force promotes no replica (SPEC
 * FQ10). So those sets continue the history from before the force, and say which replicas have its writes.
 *
 * No fencing token is used twice, because later decisions still get higher epochs. The quorum epoch stays
 * raised, and the forced ticket epochs are kept as `heard`, which only the next claim has to exceed. Neither
 * number is a vote or a set. The undo cannot take back what both sides did meanwhile (SPEC FQ11).
 */

import { epoch } from "../../../protocol/units.ts"
import { learnMark, markToSend } from "../quorum/high-water.ts"
import type { DurableState } from "../step/durable.ts"
import { isForcedSet, isSetSince } from "../step/force-state.ts"
import { report } from "../step/notices.ts"
import type { InSyncSet } from "../step/replica.ts"
import { persist, type Step } from "../step/step.ts"
import { withHighest } from "../ticket/stored.ts"
import { doubtOf, withDoubts } from "./doubts.ts"
import { announceOverlap } from "./overlap.ts"

/** The stored state lists this many undone histories. */
const undoneMax = 64

/** The stored state with its force undone. Returns `state` itself if there is no force to undo. */
export function withoutForce(state: DurableState): DurableState {
  const { beforeForce: before, ...rest } = state
  if (before === undefined) return state
  // `incarnation` counts the agent's starts. If it has risen since the state was saved, an older release has
  // run, which does not undo a force. It has built on the forced state, so going back would lose its
  // decisions. In this one case the forced state stays, and only the saved copy is dropped.
  if (before.incarnation !== state.incarnation) return rest
  // Whether the forced site has voted for itself on this ticket.
  const isSelfVoted = ({ ticket }: { readonly ticket: string }): boolean =>
    state.pledges.some((vote) => vote.ticket === ticket && vote.site === before.force.site)
  // Such a ticket gets its earlier entry back. Only `pledgeNumber`, which orders the site's votes, keeps its
  // highest value, so that no number is used twice.
  const tickets = state.tickets.map((entry) => {
    const found = before.tickets.find(({ ticket }) => ticket === entry.ticket)
    const heard = epoch(Math.max(entry.epoch, entry.heard ?? 0))
    return isSelfVoted(entry)
      ? { ...withHighest(entry.ticket, found, { pledgeNumber: entry.pledgeNumber }), heard }
      : entry
  })
  const pledges = [
    ...state.pledges.filter((vote) => !isSelfVoted(vote)),
    ...before.pledges.filter(isSelfVoted),
  ]
  const forced = forcedSets(state)
  const inSync = state.inSync?.flatMap((set) =>
    forced.includes(set) ? (before.inSync?.find(({ service }) => service === set.service) ?? []) : set,
  )
  // These histories are listed so that a replica need not keep their data in place if the other side
  // continues (`../service/replicas/marks.ts`).
  const undone = forced.flatMap((set) =>
    [set.history, markedHistory(set)].map((history) => ({ service: set.service, history })),
  )
  const undoneHistories = [...(state.undoneHistories ?? []), ...undone].slice(-undoneMax)
  // A high-water mark is a position that a replica must have reached to be promoted. A mark of the undone
  // history therefore stops every promotion until an operator accepts the loss. It does not stop a primary
  // that is running (SPEC RS36.4).
  const marks = forced.map((set) => ({
    ...set.floor,
    service: set.service,
    history: markedHistory(set),
    nodes: set.nodes,
    time: before.force.at,
  }))
  // A primary that ran into the force has changed its set without telling a voter (SPEC FQ8.2).
  const changed = (state.inSync ?? []).filter((set) => !forced.includes(set) && isSetSince(set, before.force))
  const added = [...marks, ...changed.map((set) => doubtOf(set.service, set, before.force))]
  const doubts = added.length > 0 ? withDoubts(state, added) : state.doubts
  return { ...rest, tickets, pledges, inSync, undoneHistories, doubts }
}

/**
 * The history of the mark that an undone set leaves. Other sites undo nothing, and neither does a member that
 * has stored the end. They may bring back an earlier set of the same history, which must not end the doubt.
 */
function markedHistory({ history = 0 }: InSyncSet): number {
  return history + 1
}

/** The in-sync sets that follow from a loss that was accepted under the force. */
function forcedSets({ beforeForce: before, incarnation, inSync = [] }: DurableState): readonly InSyncSet[] {
  if (before?.incarnation !== incarnation) return []
  return inSync.filter((set) => isForcedSet(set, before.force, before.inSync))
}

/** Blocks promotions and informs operators and peers. `found` is the stored state before `withoutForce`. */
export function afterUndo(step: Step, found: DurableState): void {
  const { self, wall } = step.node
  // The last mark of an undone history says best how far its writes were acknowledged.
  for (const set of forcedSets(found)) {
    const last = markToSend(step.node, set.service)
    if (last?.history === set.history && last !== undefined)
      learnMark(step, { ...last, history: markedHistory(set) }, self.id)
  }
  for (const mark of step.node.durable.state.doubts ?? []) learnMark(step, mark, self.id)
  const { force } = found.beforeForce ?? {}
  // Only the anchor reports the end.
  if (force?.anchor !== self.id) return
  const { id, site, at, off } = force
  const isRefuted = found.pastForce?.id === id && found.pastForce.outcome === "refuted"
  const detail = isRefuted ? "other nodes were running" : `${self.name} has restarted`
  report(step, "quorum-force-ended", site, detail)
  // A node that was said to be off has answered that it was running, so both sides have acted.
  if (isRefuted)
    return announceOverlap(step, { id, site, detail: `${detail}, so ${self.name} stopped its services` })
  // Otherwise only the nodes that were said to be off can tell whether they acted meanwhile. So they are told
  // when the force began and ended (`overlap.ts`).
  const news = { id, site, off, from: at, until: wall, hasPromoted: forcedSets(found).length > 0 }
  // A node that has not confirmed the news of an earlier force still lacks its doubts.
  const to = [...new Set([...off, ...(found.forceNews?.to ?? [])])]
  persist(step, { forceNews: { news, to, isOpen: true }, pastForce: { id, outcome: "lapsed" } })
}
