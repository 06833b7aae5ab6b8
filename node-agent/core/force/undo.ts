/**
 * Removes a forced quorum that was never completed from the stored state, when the agent starts (SPEC FQ8).
 *
 * Under a force, a site acts on an operator's word that the absent nodes are off, and raises its epochs far
 * above theirs. A force does not survive a restart, and the others may have continued without knowing of it.
 * If this node came back with the forced epochs, its stale decisions would outrank theirs. So the state from
 * before the force was saved (`beforeForce`), and a start puts back:
 *
 * - the site's votes for itself (`pledges`) and the epochs of those tickets. Votes for other sites stay,
 *   because those sites may rely on them.
 * - each in-sync set (the replicas that have every acknowledged write) that came from accepting a loss of
 *   data under the force. Such a set began a new *history* of the database. Other sets stay, because a side
 *   that depends on the force promotes no replica without accepting a loss (SPEC FQ10).
 *
 * The forced ticket epochs are remembered as `heard`, which only makes the next claim name a higher one. The
 * quorum epoch stays raised too. So no fencing token is used twice. Writes of an undone history are not
 * dropped silently: no replica is promoted until an operator accepts the loss. The *anchor* is the node that
 * took the operator's command.
 */

import { epoch } from "../../../protocol/units.ts"
import { learnMark } from "../quorum/high-water.ts"
import type { DurableState } from "../step/durable.ts"
import { isForcedSet } from "../step/force-state.ts"
import { report } from "../step/notices.ts"
import type { InSyncSet } from "../step/replica.ts"
import { persist, type Step } from "../step/step.ts"
import { withHighest } from "../ticket/stored.ts"
import { announceOverlap } from "./overlap.ts"

/** The stored state lists this many undone histories. */
const undoneMax = 64

/** Returns `state` itself if it has no force. The forced epochs then bind nothing, but are not used again. */
export function withoutForce(state: DurableState): DurableState {
  const { beforeForce: before, ...rest } = state
  if (before === undefined) return state
  // `incarnation` counts the agent's starts. If it has risen since the state was saved, an older release has
  // run, which does not undo a force. It has built on the forced state, so going back would lose its
  // decisions.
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
  const undone = forced.map(({ service, history }) => ({ service, history }))
  const undoneHistories = [...(state.undoneHistories ?? []), ...undone].slice(-undoneMax)
  return { ...rest, tickets, pledges, inSync, undoneHistories }
}

/** The in-sync sets that follow from a loss that was accepted under the force. */
function forcedSets({ beforeForce: before, incarnation, inSync = [] }: DurableState): readonly InSyncSet[] {
  if (before?.incarnation !== incarnation) return []
  return inSync.filter((set) => isForcedSet(set, before.force, before.inSync))
}

/** Blocks promotions and informs operators and peers. `found` is the stored state before `withoutForce`. */
export function afterUndo(step: Step, found: DurableState): void {
  const { self, wall } = step.node
  // A high-water mark is a position that a replica must have reached to be promoted. One of the undone
  // history therefore stops every promotion, but no primary that is running (SPEC RS36.4).
  for (const { service, history = 0, floor, nodes } of forcedSets(found))
    learnMark(step, { ...floor, service, history, nodes, time: wall }, self.id)
  const { force } = found.beforeForce ?? {}
  // Only the anchor reports the end.
  if (force?.anchor !== self.id) return
  const { id, site, at, off } = force
  const isRefuted = found.pastForce?.id === id
  const detail = isRefuted ? "other nodes were running" : `${self.name} has restarted`
  report(step, "quorum-force-ended", site, detail)
  // A node that was said to be off has answered that it was running, so both sides have acted.
  if (isRefuted)
    return announceOverlap(step, { id, site, detail: `${detail}, so ${self.name} stopped its services` })
  // Only the named nodes can tell whether they acted meanwhile, so they are told the period (`overlap.ts`).
  const news = { id, site, from: at, until: wall, hasPromoted: forcedSets(found).length > 0 }
  persist(step, { forceNews: { news, to: off } })
}
