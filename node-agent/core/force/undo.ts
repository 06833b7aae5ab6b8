/** A start undoes a force that was not completed, because the others may have continued (SPEC FQ8). */

import { epoch } from "../../../protocol/units.ts"
import { learnMark } from "../quorum/high-water.ts"
import type { DurableState } from "../step/durable.ts"
import { isForcedSet } from "../step/force-state.ts"
import { report } from "../step/notices.ts"
import type { InSyncSet } from "../step/replica.ts"
import { persist, type Step } from "../step/step.ts"
import { withHighest } from "../ticket/stored.ts"
import { announceOverlap } from "./overlap.ts"

const undoneMax = 64

/** Returns `state` itself if it has no force. The forced epochs then bind nothing, but are not used again. */
export function withoutForce(state: DurableState): DurableState {
  const { beforeForce: before, ...rest } = state
  if (before === undefined) return state
  // An older agent has run since, and has built on the forced state.
  if (before.incarnation !== state.incarnation) return rest
  const isOwn = ({ ticket }: { readonly ticket: string }): boolean =>
    state.pledges.some((vote) => vote.ticket === ticket && vote.site === before.force.site)
  const tickets = state.tickets.map((entry) => {
    const found = before.tickets.find(({ ticket }) => ticket === entry.ticket)
    const heard = epoch(Math.max(entry.epoch, entry.heard ?? 0))
    return isOwn(entry)
      ? { ...withHighest(entry.ticket, found, { pledgeNumber: entry.pledgeNumber }), heard }
      : entry
  })
  const pledges = [...state.pledges.filter((vote) => !isOwn(vote)), ...before.pledges.filter(isOwn)]
  const forced = forcedSets(state)
  const inSync = state.inSync?.flatMap((set) =>
    forced.includes(set) ? (before.inSync?.find(({ service }) => service === set.service) ?? []) : set,
  )
  const undone = forced.map(({ service, history }) => ({ service, history }))
  const undoneHistories = [...(state.undoneHistories ?? []), ...undone].slice(-undoneMax)
  return { ...rest, tickets, pledges, inSync, undoneHistories }
}

function forcedSets({ beforeForce: before, incarnation, inSync = [] }: DurableState): readonly InSyncSet[] {
  if (before?.incarnation !== incarnation) return []
  return inSync.filter((set) => isForcedSet(set, before.force, before.inSync))
}

/** `found` is the record before the start. */
export function afterUndo(step: Step, found: DurableState): void {
  const { self, wall } = step.node
  // A mark of a later history stops every promotion, but no primary that is running (SPEC RS36.4).
  for (const { service, history = 0, floor, nodes } of forcedSets(found))
    learnMark(step, { ...floor, service, history, nodes, time: wall }, self.id)
  const { force } = found.beforeForce ?? {}
  if (force?.anchor !== self.id) return
  const { id, site, at, off } = force
  const isRefuted = found.pastForce?.id === id
  const detail = isRefuted ? "other nodes were running" : `${self.name} has restarted`
  report(step, "quorum-force-ended", site, detail)
  if (isRefuted)
    return announceOverlap(step, { id, site, detail: `${detail}, so ${self.name} stopped its services` })
  const news = { id, site, from: at, until: wall, hasPromoted: forcedSets(found).length > 0 }
  persist(step, { forceNews: { news, to: off } })
}
