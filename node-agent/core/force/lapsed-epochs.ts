/**
 * Keeps later claims above the ticket epochs of a force that has lapsed (SPEC FQ8.5).
 *
 * The forced site may have held tickets at epochs that no voter knows. A claim that seemed to follow the last
 * release directly would skip the fencing of the forced owner.
 */

import type { SiteId, WallTime } from "../../../protocol/units.ts"
import { forcedEpoch } from "../quorum/force-rules.ts"
import { persist } from "../step/step.ts"
import { updateTicket } from "../ticket/site-vote.ts"
import type { TicketsStep } from "../ticket/state.ts"
import { withHighest } from "../ticket/stored.ts"

export function exceedForcedEpochs(step: TicketsStep, site: SiteId, endedAt: WallTime): void {
  const { node } = step
  for (const { name, sites } of node.config.tickets) {
    const state = node.tickets.get(name)
    if (state === undefined || sites.length === 1 || !sites.includes(site)) continue
    // The report of a lapse may be repeated. And a heartbeat may have named the epoch, which is not stored.
    const isAbove = state.heardEpoch > state.releasedEpoch && state.heardEpoch >= forcedEpoch(0, endedAt)
    const heard = isAbove ? state.heardEpoch : forcedEpoch(state.heardEpoch, endedAt)
    updateTicket(node, name, () => ({ heardEpoch: heard }))
    const { tickets } = node.durable.state
    const known = tickets.find(({ ticket }) => ticket === name)
    if ((known?.heard ?? 0) >= heard) continue
    const others = tickets.filter((entry) => entry !== known)
    persist(step, { tickets: [...others, { ...withHighest(name, known, {}), heard }] })
  }
}
