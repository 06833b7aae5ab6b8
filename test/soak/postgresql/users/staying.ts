/** The check that a working primary is left alone. */
import { setTimeout as sleep } from "node:timers/promises"
import { now } from "../../../support/cluster/waiting.ts"
import type { Machine } from "../../../support/machines/machine.ts"
import type { Scene } from "../faults.ts"
import { limit, watchFailures } from "../operator.ts"

/** Rejects unless the same server acknowledges writes before and after `time` ms, without a failure in between. */
export async function primaryStays(scene: Scene, primary: Machine, time: number): Promise<void> {
  const failures = watchFailures(scene, [primary])
  const before = await scene.client.writtenAfter(now(), limit)
  for (const end = now() + time; now() < end && failures().length === 0;) await sleep(500)
  if (failures().length > 0)
    throw new Error(`the working primary ${primary.name} was failed: ${failures()[0]}`)
  const after = await scene.client.writtenAfter(now(), limit)
  if (after.machine !== primary.name || after.timeline !== before.timeline)
    throw new Error(`the working primary ${primary.name} was replaced by a new server on ${after.machine}`)
}
