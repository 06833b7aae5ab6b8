/**
 * The control process is a child of the real-time process. It drops the settings that only the ring needs,
 * because every service, hook and fence agent that it starts inherits its priority and limits.
 */

import { execFileSync } from "node:child_process"
import { getPriority, setPriority } from "node:os"
import { attempt } from "../../protocol/result.ts"

/** SCHED_FIFO needs no reset, because the kernel does not pass it on (reset-on-fork). */
export function takeNormalPriority(): void {
  if (getPriority() < 0) setPriority(0)
}

/**
 * Lifts the real-time CPU limit (RLIMIT_RTTIME), which would kill a SCHED_FIFO service that runs for 2 s
 * without blocking. Returns the reason if that fails.
 */
export function liftRealtimeLimit(): string | undefined {
  const options = [`--pid=${process.pid}`, "--rttime=unlimited"]
  return attempt(() => execFileSync("prlimit", options, { stdio: "ignore" }))
}
