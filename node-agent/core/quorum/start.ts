/** The initial quorum state: no view, and the witness as stored in the durable record. */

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
  const believeFrom =
    witness?.waits === true ? after(now, longestLease({ config, configuration })) : undefined
  return {
    ordered: withOrders({ config, self, durable }, { ...initialState(config), voiceEpoch }),
    view: undefined,
    witness: { ...initialWitness(witness?.incarnation, config.timings.summaryInterval, now), believeFrom },
    voiceRing: 0,
    memoVersion: 0,
    amnesiaUntil: undefined,
    withoutWitness: false,
    pinLost: pinLost === true,
    relayed: [],
  }
}
