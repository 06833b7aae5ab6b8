/** No display of a node says healthy while a writer that it has tried to stop is still answering there. */
import { setTimeout as sleep } from "node:timers/promises"
import { type CheckOf, Finding } from "../check.ts"
import { unstoppedFor } from "../faults/stops.ts"
import { ownerOf } from "../faults/target.ts"
import { stopTimeout } from "../services/disks.ts"
import { allowance } from "./allowance.ts"

export const failedStops: CheckOf = (scene) => ({
  async watch() {
    for (const { name } of scene.plan.services.filter(({ sharedDisk }) => sharedDisk)) {
      const owner = ownerOf(scene, name)
      if (owner === undefined) continue
      const isOverdue = (): boolean => (unstoppedFor(owner.machine, name) ?? 0) > stopTimeout + allowance
      if (!isOverdue()) continue
      const healthy = (await scene.displays.ofNode(owner)).filter(({ isHealthy }) => isHealthy)
      if (healthy.length > 0 && isOverdue())
        throw new Finding(
          `a display says healthy while ${name} has failed to stop`,
          healthy.map(({ display, words }) => `${display} said: ${words}`),
        )
      await sleep(stopTimeout)
    }
  },
})
