/** How long services may take to stop, according to their `stop_timeout_ms` (SPEC R13). */
import { type Millis, millis, type ServiceName } from "../units.ts"
import type { ServiceConfig } from "./cluster.ts"

type Stopped = Pick<ServiceConfig, "name" | "resources"> & Partial<Pick<ServiceConfig, "after" | "onlyWith">>

/** A week in ms. Timers of the host cannot wait for more than 24 days. */
const stopTimeMax = 7 * 24 * 3_600_000

/**
 * Time until all these services or clones have stopped on one node. They stop at the same time, except that
 * each waits for those that start after it (SPEC S28).
 */
export function stopTimeOf(services: readonly Stopped[]): Millis {
  const known = new Map<ServiceName, number>()
  const chainFrom = (service: Stopped): number => {
    const { name, after = [], onlyWith = [] } = service
    if (!known.has(name)) {
      // Ends the recursion if the lists form a cycle.
      known.set(name, 0)
      const later = services.filter((each) => after.includes(each.name) || onlyWith.includes(each.name))
      known.set(name, ownStopTime(service) + Math.max(0, ...later.map(chainFrom)))
    }
    return known.get(name) ?? 0
  }
  return millis(Math.min(Math.max(0, ...services.map(chainFrom)), stopTimeMax))
}

/** Each timeout counts twice: a start that is under way is undone first, and a primary is demoted first. */
function ownStopTime({ resources }: Stopped): number {
  return 2 * resources.reduce((sum, { stopTimeout }) => sum + stopTimeout, 0)
}
