/** The mark that keeps a site from giving the witness's vote back after its votes changed (SPEC M14). */

import { elapsed } from "../../../protocol/units.ts"
import { longestLease } from "../quorum/pin.ts"
import { hasQuorum } from "../quorum/rights.ts"
import { persist } from "../step/step.ts"
import type { ChangeStep } from "./state.ts"

/** The site may have dropped a node that still runs and has the vote (SPEC M14.6). */
export function noteVotesChanged(step: ChangeStep): void {
  if (step.node.durable.state.votesChanged !== true) persist(step, { votesChanged: true })
}

/** Nodes outside a majority cannot renew the vote, so theirs has expired by now (SPEC M14.7). */
export function expireVotesChanged(step: ChangeStep): void {
  const { node, now } = step
  const { view, durable, configuration } = node
  if (durable.state.votesChanged !== true || configuration.adopting !== undefined) return
  if (view?.standing.kind !== "majority-alone" || !hasQuorum(node, now)) return
  const lasted = Math.min(elapsed(view.installedAt, now), elapsed(view.activateAt, now))
  if (lasted >= node.leaseStretched + longestLease(node)) persist(step, { votesChanged: undefined })
}
