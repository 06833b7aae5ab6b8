/**
 * Invariants that must hold after every step. The simulator, the model checker and the production agent all
 * run these checks, because `step` ends with them. An agent that violates one exits, which is safe because
 * its leases then expire.
 */
import { broken } from "../../protocol/assert.ts"
import { after, sameRing } from "../../protocol/units.ts"
import type { NodeState } from "./state.ts"

/**
 * Counters that never decrease, because a lower value could reuse a promise or an identifier. A counter that
 * wraps on purpose, such as `nextRequest`, does not belong here.
 */
export type Numbers = readonly number[]

export function numbersOf(node: NodeState): Numbers {
  const { durable, sequence, witness, ordered, nextEvent, nextOperation } = node
  const { ringSequence, voiceEpoch } = durable.state
  return [
    durable.ordered,
    durable.written,
    ringSequence,
    voiceEpoch,
    sequence,
    witness.counter,
    ordered.voiceEpoch,
    nextEvent,
    nextOperation,
  ]
}

interface Invariant {
  readonly truth: string
  readonly holds: (node: NodeState) => boolean
}

const invariants: readonly Invariant[] = [
  {
    truth: "only requested writes are reported as on disk",
    holds: ({ durable }) => durable.written <= durable.ordered,
  },
  {
    truth: "the ring sequence in use is stored, or its write is under way (R8)",
    holds: ({ durable, sequence }) => sequence <= durable.state.ringSequence,
  },
  {
    truth: "a node that boots or gathers handles no token (L3)",
    holds: ({ membership, ring }) =>
      ring === undefined || (membership.kind !== "booting" && membership.kind !== "gather"),
  },
  {
    truth: "an operational node has a view",
    holds: ({ membership, view }) => membership.kind !== "operational" || view !== undefined,
  },
  {
    truth: "an operational node handles the token of its view's ring, or of none",
    holds: ({ membership, view, ring }) =>
      membership.kind !== "operational" ||
      ring === undefined ||
      (view !== undefined && sameRing(view.ring, ring.id)),
  },
  {
    truth: "a node is a member of its ring and of its view",
    holds: ({ self, ring, view }) =>
      (ring === undefined || ring.members.includes(self.id)) &&
      (view === undefined || view.members.includes(self.id)),
  },
  {
    truth: "the coordinator and all voters of a view are members of it",
    holds: ({ view }) =>
      view === undefined ||
      (view.members.includes(view.coordinator) && view.voters.every((voter) => view.members.includes(voter))),
  },
  {
    truth: "only the coordinator renews the quorum lease of its view",
    holds: ({ view, self }) => !(view?.voice.own ?? false) || view?.coordinator === self.id,
  },
  {
    truth: "the ring lease ends at most L after the token was last handled (L2)",
    holds: ({ ring, config }) =>
      ring?.lease === undefined ||
      (ring.lastHandling !== undefined && ring.lease <= after(ring.lastHandling, config.timings.lease)),
  },
  {
    truth: "the log of a ring has no gap (R12)",
    holds: ({ ring }) => ring === undefined || ring.delivered + ring.log.length === ring.received,
  },
  {
    truth: "the next vote for a ticket gets a higher number than the current one (M5)",
    holds: ({ tickets }) => {
      for (const { pledge, pledgeNumber } of tickets.values())
        if ((pledge?.number ?? 0) > pledgeNumber) return false
      return true
    },
  },
  {
    truth: "a service has a right only at an epoch",
    holds: ({ activations }) => {
      for (const { right, epoch } of activations.values())
        if (right !== undefined && epoch === undefined) return false
      return true
    },
  },
  {
    truth: "a witness in quarantine is not the trusted one, or was rolled back (W6)",
    holds: ({ witness }) => witness.quarantine === undefined || witness.unknownWitness !== undefined,
  },
  {
    truth: "a node that departed holds no rights (L6)",
    holds: ({ leaving, activations }) =>
      leaving !== "departed" || [...activations.values()].every(({ right }) => right === undefined),
  },
]

/** `before`: the numbers before the step. */
export function assertInvariants(node: NodeState, before: Numbers): void {
  for (const { truth, holds } of invariants) if (!holds(node)) broken(truth)
  if (hasFallen(numbersOf(node), before)) broken("counters and epochs never decrease")
}

function hasFallen(now: Numbers, before: Numbers): boolean {
  for (let index = 0; index < now.length; index += 1)
    if ((now[index] ?? 0) < (before[index] ?? 0)) return true
  return false
}
