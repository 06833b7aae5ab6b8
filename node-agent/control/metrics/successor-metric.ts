/** When each service last ran on its successor, as a metric. Pure. */
import type { Metric } from "../../../protocol/exposition.ts"
import type { SuccessorRun } from "../../status/report/answer.ts"

export function successorMetric(runs: readonly SuccessorRun[]): Metric {
  return {
    name: "quorumbeat_successor_last_run_timestamp_seconds",
    type: "gauge",
    help: "When the service last ran on its successor. 0 if it never did. Absent if this node cannot tell.",
    samples: runs
      .filter(({ outcome }) => outcome !== "unknown")
      .map((run) => ({
        labels: { service: run.service, successor: run.successor },
        value: run.outcome === "ran" ? Math.floor(run.at_ms / 1_000) : 0,
      })),
  }
}
