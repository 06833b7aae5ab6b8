/** The verdict of `quorumbeat status` as metrics. Pure. */
import type { Metric } from "../../../protocol/exposition.ts"
import { outcomes, type VerdictSummary, verdictStates } from "../../../protocol/verdict.ts"

export function verdictMetrics({ state, next_failure, services }: VerdictSummary): readonly Metric[] {
  return [
    {
      name: "quorumbeat_verdict",
      type: "gauge",
      help: "The verdict of `quorumbeat status`: 1 for the current state.",
      samples: verdictStates.map((each) => ({ labels: { state: each }, value: Number(each === state) })),
    },
    {
      name: "quorumbeat_next_failure",
      type: "gauge",
      help: "Whether the next failure would be survived: 1 for the current outcome.",
      samples: outcomes.map((outcome) => ({
        labels: { outcome },
        value: Number(outcome === next_failure.outcome),
      })),
    },
    {
      name: "quorumbeat_service_nowhere",
      type: "gauge",
      help: "Whether the service should run and is not known to run at any site. Absent if this node cannot tell.",
      samples: services
        .filter(({ runs }) => runs !== "unknown")
        .map(({ name, runs }) => ({ labels: { service: name }, value: Number(runs === "nowhere") })),
    },
  ]
}
