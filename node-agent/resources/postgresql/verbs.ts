/** Makes verbs end in any case, because a server that hangs answers nothing at all. */
import type { Millis } from "../../../protocol/units.ts"

/** Time in ms that a cancelled verb has to end. Longer than its programs need to be killed. */
const cancelPatience = 10_000

/** A verb that fails at the latest some time after it was cancelled. */
export async function cancellable<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
  const givenUp = Promise.withResolvers<never>()
  const giveUp = (): void => void setTimeout(givenUp.reject, cancelPatience).unref()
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

/** A question, which fails after `timeLimit`. Then its signal is aborted, and `late` is called. */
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
