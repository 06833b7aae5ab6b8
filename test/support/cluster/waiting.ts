/** Waits for a condition, with a timeout. Only for tests with real processes, because it uses real time. */
import { setTimeout as sleep } from "node:timers/promises"

/** Describes the condition that was not met in time. */
export class NotInTime extends Error {
  override readonly name = "NotInTime"
}

/** Milliseconds of CLOCK_MONOTONIC, the clock of all processes on this machine. */
export function now(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

export interface Timeouts {
  /** The awaited condition, for the error message. */
  readonly what: string
  readonly limit: number
  /** The polling interval. */
  readonly interval?: number
  /** Describes the actual state, for the error. */
  readonly instead?: () => string
}

/** Milliseconds between two status polls. Agents refresh their status once a second, and each request costs them time. */
export const pace = 200

/** Resolves with the first value that is not `undefined`. */
export async function waitFor<T>(
  { what, limit, interval = 25, instead }: Timeouts,
  look: () => T | undefined | Promise<T | undefined>,
): Promise<T> {
  const from = now()
  for (;;) {
    const value = await look()
    if (value !== undefined) return value
    if (now() - from > limit) {
      throw new NotInTime(`${what}: not within ${limit} ms${instead === undefined ? "" : `; ${instead()}`}`)
    }
    await sleep(interval)
  }
}
