/** The results of the health checks at this site as metrics. Pure. */
import type { Metric } from "../../../protocol/exposition.ts"
import type { NodeStatus } from "../../status/report/status.ts"

export function checkMetrics({ checks = [] }: NodeStatus): readonly Metric[] {
  return [
    {
      name: "quorumbeat_check_passing",
      type: "gauge",
      help: "Whether the health check passes on a member. 0 also until it has passed once.",
      samples: checks.flatMap(({ name, results }) =>
        results.map(({ node, state }) => ({
          labels: { check: name, member: node },
          value: Number(state === "passing"),
        })),
      ),
    },
  ]
}
