/**
 * The quorum state of an agent that has just started.
 *
 * It has no membership (`view`) and no lease, so it has no quorum until it has joined a ring and the votes
 * are counted again. Rights are never restored from disk, because their deadlines were on a clock of the
 * previous run. The operators' lasting settings (*orders*), such as a stopped service or a node in standby,
 * are restored, but give no quorum. Everything else that is restored only restricts the node:
 *
 * - the highest quorum epoch that it has used (`voiceEpoch`), so that later decisions outrank earlier ones;
 * - the id of the witness that it trusts (the *pin*), or that this id was lost, so that it does not accept
 *   votes from a replaced witness that has forgotten its grants;
 * - whether it was waiting for the leases of such a replaced witness to expire.
 *
 * `state.ts` explains the other fields.
 */

import { after, type Instant } from "../../../protocol/units.ts"
import { initialState } from "../replicated/apply.ts"
import { withOrders } from "../replicated/settings.ts"
import type { RingState } from "../ring/state.ts"
import type { StepState } from "../step/state.ts"
import { longestLease } from "./pin.ts"
import type { QuorumState } from "./state.ts"
import { initialWitness } from "./witness-state.ts"

export function startQuorum(
  { config, self, configuration, durable }: StepState,
  now: Instant,
): Omit<QuorumState, Exclude<keyof RingState, "view">> {
  const { witness, voiceEpoch, pinLost } = durable.state
  // The node claims no vote from a replacement witness before `believeFrom`, when the old one's leases have
  // expired. How much of that wait had passed before the restart is unknown, so it begins again (SPEC W6).
  const believeFrom =
    witness?.waits === true ? after(now, longestLease({ config, configuration })) : undefined
  return {
    ordered: withOrders({ config, self, durable }, { ...initialState(config), voiceEpoch }),
    view: undefined,
    witness: { ...initialWitness(witness?.incarnation, config.timings.summaryInterval, now), believeFrom },
    voiceRing: 0,
    memoVersion: 0,
    // Set later if the stored state was lost, so that this node's vote does not count yet (`view.ts`).
    amnesiaUntil: undefined,
    withoutWitness: false,
    pinLost: pinLost === true,
    relayed: [],
  }
}
