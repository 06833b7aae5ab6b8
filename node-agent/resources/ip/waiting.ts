/**
 * The wait for answers to a probe. Addresses that are probed together end their waits together, so that all
 * are announced before the first start is reported. Each report busies the ring, which would delay the rest.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { type AdjustedInstant, elapsed } from "../../../protocol/units.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { discardReadings } from "../../host/kernel/readings.ts"

/** Time in ms by which a wait may be extended for others. */
const extensionMax = 10

interface Wait {
  /** The earliest and the latest end that its members have asked for. */
  readonly first: AdjustedInstant
  last: AdjustedInstant
}

const pending = new Map<Wait, Promise<void>>()

export async function waitUntil(end: AdjustedInstant): Promise<void> {
  if (end <= monotonicNow()) return
  for (const [wait, ended] of pending) {
    if (end < wait.first || elapsed(wait.first, end) > extensionMax) continue
    if (end > wait.last) wait.last = end
    return await ended
  }
  const wait = { first: end, last: end }
  const ended = Promise.resolve().then(() => runOut(wait))
  pending.set(wait, ended)
  await ended
}

const neverChanged = new Int32Array(new SharedArrayBuffer(4))

/** Timers are up to a millisecond early or late, so the process blocks for the last one. */
async function runOut(wait: Wait): Promise<void> {
  const remaining = (): number => elapsed(monotonicNow(), wait.last)
  for (let left = remaining(); left > 0; left = remaining()) {
    if (left > 1) await sleep(Math.max(left - 1, 1))
    else {
      Atomics.wait(neverChanged, 0, 0, left)
      discardReadings()
    }
  }
  pending.delete(wait)
}
