/** The part of the status that says what a node may do: its ring lease, its quorum and its tickets. */

import { type Instant, remaining } from "../../../protocol/units.ts"
import { addedNodeOf, successorOfPeers } from "../../core/configuration/added-node.ts"
import type { UnknownNode } from "../../core/configuration/unknown-node.ts"
import { hasQuorum, quorumUntil } from "../../core/quorum/rights.ts"
import { quorumVoteFreeIn } from "../../core/quorum/watch.ts"
import type { NodeState } from "../../core/state.ts"
import { nameOf } from "../../core/step/step.ts"
import { type TicketStatus, ticketStatus } from "../../core/ticket/reports/status.ts"
import { needsTicket } from "../../core/ticket/votes.ts"

export interface RightsStatus {
  readonly ring_lease_ms: number | undefined
  readonly active_in_ms: number
  readonly voice: {
    readonly held: boolean
    readonly by: string
    readonly remaining_ms: number | undefined
    readonly epoch: number
    readonly witness_vote_free_in_ms?: number | undefined
    /** Members that have no vote because they have lost their record (SPEC V12). Left out for none. */
    readonly without_record?: readonly string[]
    /** All members that are new or have lost their record, also while the whole site lets them vote. */
    readonly catching_up?: readonly string[]
    /** The node, unknown to this one, that shows its configuration to be outdated (SPEC LC32). */
    readonly outdated_by?: UnknownNode
  }
  readonly mandates: readonly TicketStatus[]
}

export function rightsStatus(node: NodeState, now: Instant): RightsStatus {
  const { view } = node
  const until = quorumUntil(node)
  const { recordLost = [], voters = [] } = view ?? {}
  const forgetful = recordLost.filter((id) => !voters.includes(id))
  const added = addedNodeOf(node) ?? (hasQuorum(node, now) ? undefined : successorOfPeers(node, now))
  const by =
    view === undefined || view.standing.kind === "minority" ? "nobody" : standings[view.standing.kind]
  return {
    ring_lease_ms: remaining(now, node.ring?.lease),
    active_in_ms: view === undefined ? 0 : (remaining(now, view.activateAt) ?? 0),
    voice: {
      held: hasQuorum(node, now),
      by: view?.isForced === true ? "force" : by,
      remaining_ms: remaining(now, until),
      epoch: Math.max(view?.voice.epoch ?? 0, node.ordered.voiceEpoch),
      witness_vote_free_in_ms: quorumVoteFreeIn(node, now),
      ...(forgetful.length > 0 && { without_record: forgetful.map((id) => nameOf(node, id)) }),
      ...(recordLost.length > 0 && { catching_up: recordLost.map((id) => nameOf(node, id)) }),
      ...(added && { outdated_by: { id: added.id, version: added.version, address: added.address } }),
    },
    mandates: [...node.tickets.values()]
      .filter((state) => needsTicket(node, state.ticket))
      .map((state) => ticketStatus(node, state, now)),
  }
}

const standings = { "majority-alone": "majority", "needs-witness": "witness" } as const
