/**
 * Repairs a record in which an agent before 0.4.0 stored a witness's numbers unchecked (SPEC W26.6). They do
 * not fit into frames, so the agent would stop again after each start.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { type Epoch, epoch } from "../../../protocol/units.ts"
import { counterMax } from "../../../protocol/witness/lease.ts"
import { epochStepMax, isLeaseOf } from "../quorum/reply-check.ts"
import type { DurableState, DurableTicket } from "../step/durable.ts"
import type { InSyncSet } from "../step/replica.ts"
import { firstNumberMax } from "../ticket/ticket-lease.ts"

/** Returns `state` itself if it needs no repair. Votes stay bound to their sites, and the pin stays. */
export function repairRecord(state: DurableState, config: ClusterConfig): DurableState {
  const { witness, configuration, inSync } = state
  const { prepared, agreed } = configuration ?? {}
  const repaired: DurableState = {
    ...state,
    ringSequence: inRange(state.ringSequence),
    voiceEpoch: inRange(state.voiceEpoch),
    tickets: state.tickets.map(repairTicket),
    pledges: state.pledges.map((vote) => ({
      ...vote,
      epoch: inRange(vote.epoch),
      number: voteNumberInRange(vote.number),
    })),
    witness: witness && {
      ...witness,
      highest: witness.highest.filter((tag) => tag.epoch <= counterMax && isLeaseOf(config, tag.name)),
    },
    configuration: configuration && {
      ...configuration,
      ...(prepared && { prepared: repairPosition(prepared) }),
      ...(agreed && { agreed: repairPosition(agreed) }),
    },
    inSync: inSync?.map(repairSet),
  }
  return JSON.stringify(repaired) === JSON.stringify(state) ? state : repaired
}

function repairTicket(ticket: DurableTicket): DurableTicket {
  const { givenUp, releasedEpoch } = ticket
  const plausible = Math.min(Math.max(ticket.epoch, givenUp ?? 0) + epochStepMax, counterMax)
  return {
    ...ticket,
    epoch: inRange(ticket.epoch),
    pledgeNumber: voteNumberInRange(ticket.pledgeNumber),
    // A release replaces fencing, so a doubtful one is forgotten.
    releasedEpoch: releasedEpoch <= plausible ? releasedEpoch : epoch(0),
    givenUp: givenUp && inRange(givenUp),
  }
}

function repairPosition<T extends { readonly voice: number; readonly ring: number }>(position: T): T {
  return { ...position, voice: inRange(position.voice), ring: inRange(position.ring) }
}

function repairSet(set: InSyncSet): InSyncSet {
  return { ...set, number: set.number.replace(/\d+/g, (part) => String(inRange(Number(part)))) }
}

/** Above every number that a cluster reaches by counting, and far below `counterMax`. */
const repairedMin = 2 ** 40
const repairedRange = 2 ** 32

function inRange(value: number): Epoch {
  return epoch(value <= counterMax ? value : repairedMin + offsetOf(value))
}

function voteNumberInRange(value: number): number {
  return Number.isSafeInteger(value) ? value : firstNumberMax + offsetOf(value)
}

/** The same on every node. Neighbouring numbers keep their order, also around a power of two. */
function offsetOf(value: number): number {
  return ((value % repairedRange) + repairedRange / 2) % repairedRange
}
