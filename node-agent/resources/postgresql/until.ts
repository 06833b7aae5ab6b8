/** Cancellable polling, because a verb's work must stop when the verb is cancelled. */
import { setTimeout as sleep } from "node:timers/promises"
import { elapsed } from "../../../protocol/units.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"

/** Polling interval in ms: a twentieth of the elapsed time, within these limits. */
const shortest = 5
const longest = 1_000

/** Polls until there is a result. Throws if the signal is aborted. */
export async function until<T>(
  signal: AbortSignal,
  ask: () => Promise<T | undefined> | T | undefined,
): Promise<T> {
  const from = monotonicNow()
  for (;;) {
    signal.throwIfAborted()
    const answer = await ask()
    // The poll may have taken a long time, and nothing may be done after an abort.
    signal.throwIfAborted()
    if (answer !== undefined) return answer
    // A standby may wait for hours until another node is the primary.
    await sleep(Math.min(Math.max(elapsed(from, monotonicNow()) / 20, shortest), longest))
  }
}
