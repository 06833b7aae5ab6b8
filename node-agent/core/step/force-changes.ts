/**
 * Changes to what a node knows of a forced quorum. They are in this layer because only the layer that
 * declares a field of the state may write it.
 */

import { type Instant, instant, type Millis } from "../../../protocol/units.ts"
import type { Force, HeldForce } from "./force-state.ts"
import type { StepState } from "./state.ts"
import { log, persist, type Step } from "./step.ts"

/** Begins to obey a force. At the forced site, the record keeps what is needed to undo it (SPEC FQ8). */
export function hold(step: Step, force: Force, since: Instant): void {
  const { node, now } = step
  const unmet = force.off.filter((id) => id !== node.self.id)
  node.forced = { force, since, unmet, nextNotice: now, undoneBy: undefined }
  log(step, "warn", "force-obeyed", { force: force.id, off: force.off.join(",") })
  const { tickets, pledges, inSync, beforeForce } = node.durable.state
  if (force.site === node.self.site && beforeForce === undefined)
    persist(step, { beforeForce: { force, incarnation: node.incarnation, tickets, pledges, inSync } })
}

export function updateHeld(node: StepState, change: Partial<HeldForce>): void {
  node.forced &&= { ...node.forced, ...change }
}

export function forgetHeld(node: StepState): void {
  node.forced = undefined
}

export function noteActing({ node, now }: Step): void {
  node.actedAt = now
}

export function noteNewsSent({ node, now }: Step): void {
  node.forceNewsAt = now
}

/** Another member has been running for this long, so the site has too. */
export function noteUptime({ node, now }: Step, uptime: Millis): void {
  node.runningSince = instant(Math.min(node.runningSince, now - uptime))
}
