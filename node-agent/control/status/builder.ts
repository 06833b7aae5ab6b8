/**
 * The control side of the status: builds it from the reported state. The forecast and the unproved stops take
 * time of the order of nodes times services, so they are computed when they are first read.
 */
import type { NodeState } from "../../core/state.ts"
import type { UnprovedStop } from "../../status/report/answer.ts"
import { lazyStatusOf } from "../../status/report/status.ts"
import type { StateReport, StatusReport } from "../messages.ts"
import { applyChanges } from "./state-copy.ts"
import { unprovedStops } from "./unproved-stops.ts"

export class StatusBuilder {
  #node: NodeState | undefined

  /** Must be called with every report, in order. */
  statusAfter({ at, now, changes, host }: StateReport): StatusReport {
    const node = applyChanges(this.#node, changes)
    this.#node = node
    let stops: readonly UnprovedStop[] | undefined
    return { at, host, status: lazyStatusOf(node, now), unprovedStops: () => (stops ??= unprovedStops(node)) }
  }
}
