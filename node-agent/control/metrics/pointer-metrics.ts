/** The faults of pointers as metrics, for each service that has pointers. Pure. */
import type { Metric } from "../../../protocol/exposition.ts"
import type { PointerState } from "../../core/step/pointer.ts"
import type { NodeStatus } from "../../status/report/status.ts"

const help: Readonly<Record<PointerState, string>> = {
  wrong: "Whether the owner of the service has failed to set one of its pointers for 30 s.",
  unable: "Whether a node could not set a pointer of the service, so clients would not follow it there.",
}

export function pointerMetrics({ services }: NodeStatus): readonly Metric[] {
  return (["wrong", "unable"] as const).map((state) => ({
    name: `quorumbeat_pointer_${state}`,
    type: "gauge",
    help: help[state],
    samples: services.flatMap(({ name, pointer_faults: faults }) =>
      faults === undefined
        ? []
        : [{ labels: { service: name }, value: Number(faults.some((each) => each.state === state)) }],
    ),
  }))
}
