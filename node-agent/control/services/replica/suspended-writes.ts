/**
 * Writes to a replicated disk may be suspended while they wait for the other node. No program with such a
 * write can exit, and its file system cannot be unmounted. So the disk gives them up, but only once the
 * service has no right to act (SPEC DR2).
 */
import { setTimeout as sleep } from "node:timers/promises"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import type { DriverContext } from "../../../resources/context.ts"
import type { ReplicaResource } from "../../../resources/replica.ts"
import { failureOf } from "../../../resources/resource.ts"

/** Time in ms between two attempts. */
const interval = 500

/** Returns the result of `stopped`. */
export async function releasingWrites<Result>(
  disk: ReplicaResource,
  context: DriverContext,
  epoch: string,
  stopped: Promise<Result>,
): Promise<Result> {
  const deadline = monotonicNow()
  let isOver = false
  const ended = stopped.finally(() => {
    isOver = true
  })
  while (!isOver) {
    if (monotonicNow() >= context.rightUntil({ epoch, deadline })) {
      const failure = await failureOf(disk.releaseWrites?.() ?? Promise.resolve())
      if (failure !== undefined) context.log(`suspended writes: ${failure}`)
    }
    await Promise.race([ended, sleep(interval, undefined, { ref: false })])
  }
  return ended
}
