/**
 * Shares the kernel's answers about addresses, interfaces and routes among checks that run together.
 * Otherwise each virtual IP would list all addresses, and the cost would grow quadratically.
 *
 * An answer is never kept while the process waits, and a command to the kernel discards all answers.
 */

/** The answers so far, keyed by question. `undefined` while none are kept. */
let known: Map<string, unknown> | undefined

/** Calls `read`, unless its answer is known. Callers must not modify the answer. */
export function readOnce<Answer>(question: string, read: () => Answer): Answer {
  if (known?.has(question)) return known.get(question) as Answer
  const answer = read()
  known?.set(question, answer)
  return answer
}

/** Runs `work`, which must not wait. It asks each question only once. */
export function readingOnce<Result>(work: () => Result): Result {
  const outer = known
  known ??= new Map()
  try {
    return work()
  } finally {
    known = outer
  }
}

/** Like `readingOnce`, for the rest of this callback and the promises that settle without waiting. */
export function readOnceInThisTurn(): void {
  known = new Map()
  // Node runs this callback when no microtask is left, and before any other timer or I/O.
  queueMicrotask(() =>
    process.nextTick(() => {
      known = undefined
    }),
  )
}

export function discardReadings(): void {
  known?.clear()
}
