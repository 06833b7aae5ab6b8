/** A cluster that has run for years: its clocks and stored counters pass a power of two early in the course. */
import type { DurableState } from "../../node-agent/core/step/durable.ts"
import { loadAnyState, replaceState } from "../../node-agent/host/files/state.ts"
import { epoch, incarnation } from "../../protocol/units.ts"
import type { NodeLayout } from "../support/cluster/layout.ts"
import { now } from "../support/cluster/waiting.ts"
import { withLongerUptime } from "../support/runner/own-machine.ts"

/** The exponents. 2^38 ms are 8.7 years, and the lowest 32 bits of the uptime wrap there too. */
export const powers = { uptime: 38, incarnation: 31, ringSequence: 32, quorumEpoch: 30, ticketEpoch: 31 }

/** Time in ms from the launch until the uptime passes its power of two. */
const uptimeLeft = 150_000

/** The command prefix for a course. All machines share one time namespace, because the checks compare their times. */
export function withAgedClocks(): readonly string[] {
  const seconds = Math.round((2 ** powers.uptime - uptimeLeft - now()) / 1_000)
  return withLongerUptime(seconds)
}

/** Call this before the node's first start. */
export async function ageRecord(node: NodeLayout): Promise<void> {
  const record = recordOf(node)
  const released = epoch(2 ** powers.ticketEpoch - 2)
  await replaceState(node.stateDirectory, {
    ...record,
    incarnation: incarnation(2 ** powers.incarnation - 2),
    ringSequence: 2 ** powers.ringSequence - 8,
    voiceEpoch: epoch(2 ** powers.quorumEpoch - 2),
    tickets: record.tickets.map((ticket) => ({ ...ticket, epoch: released, releasedEpoch: released })),
  })
}

export function recordOf({ name, stateDirectory }: NodeLayout): DurableState {
  const loaded = loadAnyState(stateDirectory)
  if (loaded.kind !== "ok") throw new Error(`the record of ${name} is ${loaded.kind}`)
  return loaded.state
}
