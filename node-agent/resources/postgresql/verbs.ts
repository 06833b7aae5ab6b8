/** Makes sure that verbs always finish, because a hung server never responds. */
import type { Millis } from "../../../protocol/units.ts"

/** Time in ms for a cancelled verb to finish. Longer than it takes to kill its processes. */
const cancelTimeout = 10_000

/** Runs a verb. After a cancellation it waits a limited time for the verb to finish, and then rejects. */
export async function cancellable<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
  const givenUp = Promise.withResolvers<never>()
  const giveUp = (): void => void setTimeout(givenUp.reject, cancelTimeout).unref()
  signal.addEventListener("abort", giveUp)
  try {
    signal.throwIfAborted()
    return await Promise.race([work(), givenUp.promise])
  } catch (cause) {
    throw signal.aborted ? new Error("cancelled") : cause
  } finally {
    signal.removeEventListener("abort", giveUp)
  }
}

/** Runs a query that rejects after `timeLimit`. Its signal is then aborted, and `late` is called. */
export function question<T>(
  work: (signal: AbortSignal) => Promise<T>,
  timeLimit: Millis,
  late: () => void,
): Promise<T> {
  const controller = new AbortController()
  const tooLate = Promise.withResolvers<never>()
  const timer = setTimeout(() => {
    tooLate.reject(new Error("the server does not answer in time"))
    controller.abort()
    late()
  }, timeLimit)
  return Promise.race([work(controller.signal), tooLate.promise]).finally(() => clearTimeout(timer))
}
