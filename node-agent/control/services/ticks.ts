/**
 * Runs cheap recurring checks at the multiples of their interval. The checks of all services then need one
 * wake-up, and share what they read from the kernel.
 */
import { shown } from "../../../protocol/units.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { readOnceInThisTurn } from "../../host/kernel/readings.ts"

/** In ms. A timer may fire slightly early, and its checks must not be scheduled for the same tick again. */
const earlyMax = 2

/** Keyed by their time on the monotonic clock. */
const ticks = new Map<number, { readonly timer: NodeJS.Timeout; readonly checks: Set<() => void> }>()

/** Calls `check` once, within `interval` ms. Returns a function that cancels the call. */
export function atNextTick(interval: number, check: () => void): () => void {
  const now = shown(monotonicNow())
  const at = (Math.floor((now + earlyMax) / interval) + 1) * interval
  const tick = ticks.get(at) ?? { timer: setTimeout(run, Math.ceil(at - now), at), checks: new Set() }
  ticks.set(at, tick)
  tick.checks.add(check)
  return () => {
    tick.checks.delete(check)
    if (tick.checks.size > 0 || ticks.get(at) !== tick) return
    clearTimeout(tick.timer)
    ticks.delete(at)
  }
}

function run(at: number): void {
  const checks = ticks.get(at)?.checks ?? []
  ticks.delete(at)
  readOnceInThisTurn()
  for (const check of checks) check()
}
