/** The initial state of the ring: the node waits until all rights from before its start expire (SPEC L7). */
import { after, type Instant, stretched } from "../../../protocol/units.ts"
import type { StepState } from "../step/state.ts"
import { initialConditions } from "./conditions.ts"
import { leaseOfRing } from "./old-leases.ts"
import { newPeer } from "./peers.ts"
import type { RingState } from "./state.ts"

export function startRing(
  { config, self, incarnation, durable, configuration }: StepState,
  now: Instant,
): Omit<RingState, keyof StepState | "sessions" | "links" | "dropped" | "localHealth" | "rotation" | "view"> {
  const leaseStretched = stretched(configuration.longest.lease, config.timings.rho)
  const before = leaseOfRing(`boot.${self.id}.${incarnation}`, [], now, leaseStretched)
  const others = config.nodes.filter(({ id }) => id !== self.id)
  return {
    leaseStretched,
    membership: { kind: "booting", until: after(now, leaseStretched) },
    ring: undefined,
    left: undefined,
    // The members of the ring before the start are unknown.
    oldLeases: [{ ...before, members: undefined }],
    rejected: "",
    gatherRound: 0,
    strain: undefined,
    sequence: durable.state.ringSequence,
    peers: new Map(others.map((peer) => [peer.id, newPeer(peer, self, now)])),
    steadiness: new Map(),
    conditions: initialConditions(now),
    leaving: "no",
  }
}
