/** Waiting that can be cancelled, because what a verb does must end with the verb. */
import { setTimeout as sleep } from "node:timers/promises"
import { elapsed } from "../../../protocol/units.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"

/** Time in ms between two questions: a twentieth of the time that has passed, within these limits. */
const shortest = 5
const longest = 1_000

/** Asks until there is an answer, and throws when the signal ends it. */
export async function until<T>(
  signal: AbortSignal,
  ask: () => Promise<T | undefined> | T | undefined,
): Promise<T> {
  const from = monotonicNow()
  for (;;) {
    signal.throwIfAborted()
    const answer = await ask()
    // The answer may have taken long, and nothing may be done after the end.
    signal.throwIfAborted()
    if (answer !== undefined) return answer
    // A replica may wait for hours until another node is the primary.
    await sleep(Math.min(Math.max(elapsed(from, monotonicNow()) / 20, shortest), longest))
  }
}
