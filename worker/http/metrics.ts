/** Exports the witness's state of a cluster as Prometheus metrics. Pure. */
import type { Metric, Sample } from "../../protocol/exposition.ts"
import { outcomes, verdictStates } from "../../protocol/verdict.ts"
import type { Described } from "../cluster/dashboard/described.ts"

/** The fields of `GET /v1/clusters/{cluster}` that the metrics use. */
interface Description extends Described {
  readonly quota: { readonly percent: number }
  readonly deliveries: readonly {
    readonly receiver: string
    readonly state: string
    readonly count?: number
  }[]
}

/** `description` is the JSON of that response. */
export function witnessMetrics(description: string): readonly Metric[] {
  const { cluster, verdict, sites, nodes, leases, quota, incidents, deliveries } = JSON.parse(
    description,
  ) as Description
  const gauge = (name: string, help: string, samples: readonly Sample[]): Metric => {
    const labelled = samples.map((sample) => ({ ...sample, labels: { cluster, ...sample.labels } }))
    return { name: `quorumbeat_${name}`, type: "gauge", help, samples: labelled }
  }
  const oneOf = (label: string, all: readonly string[], current = "unknown"): readonly Sample[] =>
    all.map((each) => ({ labels: { [label]: each }, value: Number(each === current) }))
  return [
    gauge(
      "verdict",
      "The verdict that the nodes report: 1 for the current state.",
      oneOf("state", [...verdictStates, "unknown"], verdict?.state),
    ),
    gauge(
      "next_failure",
      "Whether the next failure would be survived: 1 for the current outcome.",
      oneOf("outcome", outcomes, verdict?.next_failure.outcome),
    ),
    gauge(
      "verdict_age_seconds",
      "Upper bound for the age of the verdict. Absent without a recent report.",
      verdict?.age_ms === undefined ? [] : [{ value: verdict.age_ms / 1_000 }],
    ),
    gauge(
      "site_heard",
      "Whether the witness receives keepalives from the site.",
      sites.map(({ site, state }) => ({
        labels: { site },
        value: state === "heard" || state === "late" ? 1 : 0,
      })),
    ),
    gauge(
      "site_last_heard_timestamp_seconds",
      "When the witness last heard from the site.",
      sites.flatMap(({ site, last_heard_at_ms: at }) =>
        at === undefined ? [] : [{ labels: { site }, value: at / 1_000 }],
      ),
    ),
    gauge(
      "site_nodes",
      "Nodes of the site by state, as reported by the site.",
      counted(nodes, ({ site, state }) => ({ site, state })),
    ),
    gauge(
      "lease_held",
      "Whether the lease is currently held.",
      leases.map(({ name, holder }) => ({ labels: { lease: name }, value: holder === undefined ? 0 : 1 })),
    ),
    gauge("quota_used_ratio", "Fraction of the free plan's quota that this cluster has used today.", [
      { value: quota.percent / 100 },
    ]),
    gauge("incidents", "Open incidents.", [
      ...counted(incidents, ({ severity, state }) => ({ severity, state })),
      // Export a zero, so that an alerting rule sees that the last incident has ended.
      ...(incidents.length === 0 ? [{ labels: { severity: "critical", state: "open" }, value: 0 }] : []),
    ]),
    gauge(
      "deliveries",
      "Recent notifications.",
      counted(
        deliveries,
        ({ receiver, state }) => ({ receiver, state }),
        ({ count = 1 }) => count,
      ),
    ),
  ]
}

/** One sample for each set of labels. */
function counted<Entry>(
  entries: readonly Entry[],
  labelsOf: (entry: Entry) => NonNullable<Sample["labels"]>,
  countOf: (entry: Entry) => number = () => 1,
): readonly Sample[] {
  const counts = new Map<string, number>()
  for (const entry of entries) {
    const key = JSON.stringify(labelsOf(entry))
    counts.set(key, (counts.get(key) ?? 0) + countOf(entry))
  }
  return [...counts].map(([key, value]) => ({ labels: JSON.parse(key), value }))
}
