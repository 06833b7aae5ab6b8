/**
 * Limits how many first checks of resources start at once. A configuration may have 512 resources, and each
 * check starts a program. On a busy machine all of them together would exceed their time limits, and the
 * control process would not answer the real-time process in time.
 */

const concurrentMax = 8
/** In ms. A check that takes longer probably waits for something, and no longer keeps others back. */
const turnMax = 1_000

let running = 0
const waiting: (() => void)[] = []

/** Runs `check` when it is its turn. Services and clones share the turns, because they share the machine. */
export async function inTurn<T>(check: () => Promise<T>): Promise<T> {
  if (running < concurrentMax) running += 1
  else await new Promise<void>((resolve) => waiting.push(resolve))
  let hasTurn = true
  const passOn = (): void => {
    if (!hasTurn) return
    hasTurn = false
    const next = waiting.shift()
    if (next === undefined) running -= 1
    // Checks that end without waiting must not keep the event loop from reading messages.
    else setImmediate(next)
  }
  const timer = setTimeout(passOn, turnMax)
  try {
    return await check()
  } finally {
    clearTimeout(timer)
    passOn()
  }
}
