/** Makes sure that verbs always finish, because a hung server never responds. */
import { tryOr } from "../../../protocol/result.ts"
import { elapsed, type Millis } from "../../../protocol/units.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"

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

export interface Limit {
  readonly time: Millis
  /** The error when the time is over. */
  readonly reason: string
  /** The time begins again whenever this returns `true`. */
  readonly hasProgressed?: () => boolean
  /** Called when the time is over, to end what does not watch the signal. */
  readonly late: () => void
}

/** Time in ms between two looks at the progress. */
const progressInterval = 1_000

/** Runs one phase of a verb, and cancels it at its time limit. */
export async function limited<T>(
  { time, reason, hasProgressed, late }: Limit,
  outer: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const own = new AbortController()
  let from = monotonicNow()
  const look = (): void => {
    // Files that cannot be read show no progress.
    if (hasProgressed !== undefined && tryOr(hasProgressed, false)) from = monotonicNow()
    if (own.signal.aborted || elapsed(from, monotonicNow()) < time) return
    own.abort()
    late()
  }
  const timer = setInterval(look, Math.min(progressInterval, time / 4))
  const signal = AbortSignal.any([outer, own.signal])
  try {
    return await cancellable(signal, () => work(signal))
  } catch (cause) {
    throw own.signal.aborted ? new Error(reason) : cause
  } finally {
    clearInterval(timer)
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
