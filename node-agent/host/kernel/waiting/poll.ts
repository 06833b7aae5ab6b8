/** Waiting for a condition that only repeated looks can show. */
import { setTimeout as sleep } from "node:timers/promises"

/** The first result for which the condition holds, or the first after the timeout. Times are in ms. */
export async function pollUntil<T>(
  look: () => T | Promise<T>,
  holds: (result: T) => boolean,
  timeout: number,
  pause = 200,
): Promise<T> {
  for (const deadline = performance.now() + timeout; ; await sleep(pause)) {
    const result = await look()
    if (holds(result) || performance.now() > deadline) return result
  }
}
