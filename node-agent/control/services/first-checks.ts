/**
 * Limits how many initial probes run concurrently. A configuration may have 512 resources, and each probe
 * spawns a process. On a busy machine they would all time out if they ran together, and the control process
 * would not answer the real-time process in time.
 */

const concurrentMax = 8
/** In ms. A check that takes longer is probably blocked, and gives up its slot. */
const turnMax = 1_000

let running = 0
const waiting: (() => void)[] = []

/** Runs `check` when a slot is free. Services and clones share the slots, because they share the machine. */
export async function inTurn<T>(check: () => Promise<T>): Promise<T> {
  if (running < concurrentMax) running += 1
  else await new Promise<void>((resolve) => waiting.push(resolve))
  let hasTurn = true
  const passOn = (): void => {
    if (!hasTurn) return
    hasTurn = false
    const next = waiting.shift()
    if (next === undefined) running -= 1
    // Checks that finish synchronously must not keep the event loop from reading messages.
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
