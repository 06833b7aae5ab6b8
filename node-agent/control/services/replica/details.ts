/** Reports the details of the local instance to the core when they change. */
import { after, type Millis } from "../../../../protocol/units.ts"
import type { InstanceReport } from "../../../core/step/replica.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import type { ReplicaResource } from "../../../resources/replica.ts"

/** The returned function asks the instance at most once per `interval`. */
export function detailsReporter(
  replica: ReplicaResource,
  interval: Millis,
  report: (reported: InstanceReport) => void,
): () => Promise<void> {
  let reported = ""
  let next = monotonicNow()
  return async () => {
    if (replica.details === undefined || monotonicNow() < next) return
    next = after(monotonicNow(), interval)
    const details = await replica.details().catch(() => undefined)
    if (details === undefined) return
    const text = JSON.stringify(details)
    if (text !== reported) report({ kind: "details", details })
    reported = text
  }
}
