/** What a forced quorum, and a cold start, mean for a new membership (SPEC FQ2, FQ3, FQ6). */

import { elapsed, epoch, type Instant, instant, millis, type NodeId } from "../../../protocol/units.ts"
import { forcesQuorum } from "../../../protocol/version.ts"
import { coldUntil, epochLeap } from "../quorum/force-rules.ts"
import { ringVersion } from "../ring/token.ts"
import type { ServiceStep } from "../service/state.ts"
import { hold, noteUptime, updateHeld } from "../step/force-changes.ts"
import type { Force } from "../step/force-state.ts"
import { highestEpoch } from "../ticket/edited-services.ts"
import { updateTicket } from "../ticket/site-vote.ts"
import { holdsTicket } from "../ticket/votes.ts"
import type { Report } from "./report.ts"

type Reports = ReadonlyMap<NodeId, Report>

export function reportedForce({ node, now }: ServiceStep): Pick<Report, "forced" | "uptime"> {
  const { forced, self, ring, view } = node
  const age = (since: Instant) => millis(Math.floor(elapsed(since, now)))
  const hasJoiner = [...(ring?.incarnations ?? [])].some(([id, each]) => view?.incarnations.get(id) !== each)
  return {
    forced: forced?.force.site === self.site ? { force: forced.force, age: age(forced.since) } : undefined,
    uptime: view !== undefined && hasJoiner ? age(node.runningSince) : undefined,
  }
}

/** The force under which the membership acts, or `yields` if a member obeys one whose anchor is absent. */
export function adoptForce(step: ServiceStep, reports: Reports): Force | "yields" | undefined {
  const { node, now } = step
  if (node.forced?.undoneBy !== undefined) return "yields"
  const anchored = [...reports].find(([id, { forced }]) => forced?.force.anchor === id)?.[1].forced
  if (!anchored)
    return [...reports.values()].some(({ forced }) => forced && !reports.has(forced.force.anchor))
      ? "yields"
      : undefined
  const { force, age } = anchored
  if (node.forced?.force.id !== force.id) hold(step, force, instant(now - age))
  updateHeld(node, { unmet: node.forced?.unmet.filter((id) => !reports.has(id)) ?? [] })
  if ([...reports.values()].every(({ ordered }) => ordered.voiceEpoch < force.epoch)) leapTickets(step)
  return force
}

function leapTickets({ node, now }: ServiceStep): void {
  for (const state of node.tickets.values()) {
    if (holdsTicket(node, state, now)) continue
    const heardEpoch = epoch(highestEpoch(node, state) + epochLeap)
    updateTicket(node, state.ticket, () => ({
      heardEpoch,
      epoch: epoch(0),
      holdOff: undefined,
      nextClaim: now,
    }))
  }
}

/** Delays `activateAt` if all members have just started, and an absent node may be forced. */
export function afterColdWait(step: ServiceStep, reports: Reports, activateAt: Instant): Instant {
  const { node } = step
  for (const { uptime } of reports.values()) if (typeof uptime === "number") noteUptime(step, uptime)
  const isWhole = node.config.nodes.every(({ id, site }) => site !== node.self.site || reports.has(id))
  return isWhole || ringVersion(node) < forcesQuorum
    ? activateAt
    : instant(Math.max(activateAt, coldUntil(node)))
}
