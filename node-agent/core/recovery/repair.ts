/**
 * Repairs a record in which an agent before 0.4.0 stored a witness's numbers unchecked (SPEC W26.6). They do
 * not fit into frames, so the agent would stop again after each start.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { type Epoch, epoch } from "../../../protocol/units.ts"
import { counterMax } from "../../../protocol/witness/lease.ts"
import { epochStepMax, isLeaseOf } from "../quorum/reply-check.ts"
import type { DurableState, DurableTicket } from "../step/durable.ts"
import type { Memo } from "../ticket/memo-text.ts"
import { firstNumberMax } from "../ticket/vote-numbers.ts"

/** Returns `state` itself if it needs no repair. Votes stay bound to their sites, and the pin stays. */
export function repairRecord(state: DurableState, config: ClusterConfig): DurableState {
  const { witness } = state
  const repaired = repairNumbers({
    ...state,
    tickets: state.tickets.map(withoutDoubtfulRelease),
    witness: witness && {
      ...witness,
      highest: witness.highest.filter((tag) => tag.epoch <= counterMax && isLeaseOf(config, tag.name)),
    },
  })
  return JSON.stringify(repaired) === JSON.stringify(state) ? state : repaired
}

/** A release replaces fencing, so one that is far ahead of the site's votes is forgotten. */
function withoutDoubtfulRelease(ticket: DurableTicket): DurableTicket {
  const plausible = Math.max(ticket.epoch, ticket.givenUp ?? 0) + epochStepMax
  return ticket.releasedEpoch <= plausible ? ticket : { ...ticket, releasedEpoch: epoch(0) }
}

const counters = ["epoch", "knownEpoch", "givenUp", "provenAt", "voiceEpoch", "voice", "ringSequence", "ring"]

/** A copy of a record, or of a memo that such an agent wrote, with all numbers in range. */
export function repairNumbers<T extends DurableState | Memo>(stored: T): T {
  return JSON.parse(JSON.stringify(stored), (key, value: unknown) => {
    // The epochs of activations and the numbers of in-sync sets have several parts.
    if (typeof value === "string" && (key === "epoch" || key === "number"))
      return value.replace(/\d+/g, (part) => String(inRange(Number(part))))
    if (typeof value !== "number" || value <= counterMax) return value
    if (key === "releasedEpoch") return 0
    if (key === "number" || key === "pledgeNumber") return voteNumberInRange(value)
    return counters.includes(key) ? inRange(value) : value
  })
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
