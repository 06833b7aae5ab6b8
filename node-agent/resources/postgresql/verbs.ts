/** Verbs that can be cancelled, and always end: a server that hangs answers nothing at all. */

import { reasonOf } from "../../../protocol/result.ts"
import type { Millis } from "../../../protocol/units.ts"
import type { Act, Outcome } from "../replica.ts"

type Work<T> = (signal: AbortSignal) => Promise<T>

/** Time in ms that a cancelled verb has to end. Longer than its programs need to be killed. */
const cancelPatience = 10_000

export function act<T>(work: Work<T>): Act<T> {
  const cancelled = new AbortController()
  const { signal } = cancelled
  const outcome = work(signal).then(
    (result): Outcome<T> => ({ kind: "done", result }),
    (cause): Outcome<T> => failed(signal.aborted ? "cancelled" : reasonOf(cause)),
  )
  const givenUp = new Promise<Outcome<T>>((resolve) => {
    signal.addEventListener("abort", () => {
      setTimeout(() => resolve(failed("cancelled")), cancelPatience).unref()
    })
  })
  return { outcome: Promise.race([outcome, givenUp]), cancel: () => cancelled.abort() }
}

/** A verb that only succeeds or fails. */
export function order(work: Work<void>): Act {
  return act(async (signal) => {
    await work(signal)
    return undefined
  })
}

/** A question, which fails after `timeLimit`. Then `late` is called. */
export function question<T>(work: Work<T>, timeLimit: Millis, late: () => void): Act<T> {
  const { outcome, cancel } = act(work)
  let timer: NodeJS.Timeout | undefined
  const tooLate = new Promise<Outcome<T>>((resolve) => {
    timer = setTimeout(() => {
      late()
      resolve(failed("the server does not answer in time"))
    }, timeLimit)
  })
  return { outcome: Promise.race([outcome, tooLate]).finally(() => clearTimeout(timer)), cancel }
}

function failed(reason: string): { readonly kind: "failed"; readonly reason: string } {
  return { kind: "failed", reason }
}
