/** The bounds for failures of a service's own resources. */
import type { ServiceConfig } from "../configuration/cluster.ts"
import { type Kinds, kindIn } from "../configuration/kind.ts"
import { millis } from "../units.ts"
import type { FaultBound } from "./failover.ts"
import { figure } from "./figure.ts"

/**
 * The service exits or crashes. Its monitor detects that, the service is stopped, and it starts where it has
 * failed least. `order` is the time in ms until an ordered message is delivered.
 */
export function serviceFaults(service: ServiceConfig, order: number, kinds: Kinds): readonly FaultBound[] {
  const checks = service.resources.map((each) => ({ ...each, time: kindIn(kinds, each).checkTime(each) }))
  const rounds = checks.flatMap(({ monitorInterval, time }) =>
    time === undefined ? [] : monitorInterval + time,
  )
  const found = Math.max(0, ...rounds)
  const stop = service.resources.reduce((sum, each) => sum + each.stopTimeout, 0)
  const noticed: FaultBound = {
    fault: "the service itself fails",
    outcome: "stopped and started again, on another node if possible",
    isRestarted: true,
    worst: millis(found + stop + 2 * order),
    figures: `monitor ${figure(found)} + stop ${figure(stop)} + order ${figure(2 * order)}`,
  }
  const unnoticed = checks
    .filter(({ time }) => time === undefined)
    .map(({ name }) => ({
      fault: `${name} fails`,
      outcome: "not noticed: no monitor",
      worst: undefined,
      figures: "",
    }))
  return rounds.length === 0 ? unnoticed : [noticed, ...unnoticed]
}
