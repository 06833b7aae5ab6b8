/** The reference lists each metric with its labels and help. `RECORD=1` writes the tables. */
import { expect, it } from "vitest"
import { Counters } from "../../../node-agent/control/metrics/counters.ts"
import type { MetricSources } from "../../../node-agent/control/metrics/node-metrics.ts"
import { agentMetrics } from "../../../node-agent/control/metrics/server.ts"
import type { Metric } from "../../../protocol/exposition.ts"
import { wallTime } from "../../../protocol/units.ts"
import { witnessMetrics } from "../../../worker/http/metrics.ts"
import { accepted, oneSite, parse } from "../../support/config-builder.ts"
import { code, expectGenerated, tableOf } from "../../support/pages/generated.ts"

const verdict = {
  state: "healthy",
  next_failure: { outcome: "survived" },
  services: [{ name: "web", runs: "here" }],
} as const

it("lists the metrics of an agent", () => {
  const runs = [{ service: "web", successor: "a2", outcome: "never", since_ms: wallTime(0) }] as const
  expectListed("agent", agentMetrics(oneOfEverything(), verdict, runs))
})

it("lists the metrics of the witness", () => {
  const cluster = {
    verdict: { ...verdict, age_ms: 0 },
    sites: [{ last_heard_at_ms: 0 }],
    nodes: [{ site: "a", state: "alive" }],
    leases: [{}],
    quota: {},
    incidents: [],
    deliveries: [{ receiver: "pager", state: "sent" }],
  }
  expectListed("witness", witnessMetrics(JSON.stringify(cluster)))
})

function expectListed(part: string, metrics: readonly Metric[]): void {
  const rows = metrics
    .toSorted((a, b) => Number(isBorrowed(a)) - Number(isBorrowed(b)) || a.name.localeCompare(b.name, "en"))
    .map(({ name, type, help, samples }) => {
      expect(samples, `this test must give ${name} a sample, to learn its labels`).not.toEqual([])
      const labels = new Set(samples.flatMap((sample) => Object.keys(sample.labels ?? {})))
      return [code(name), type, [...labels].map(code).join(", "), help]
    })
  expectGenerated("docs/reference/metrics.md", part, tableOf(["Metric", "Type", "Labels", "Meaning"], rows))
}

function isBorrowed({ name }: Metric): boolean {
  return name.startsWith("ha_cluster_")
}

/** Just enough for one sample of each metric. No real node has all of this at once. */
function oneOfEverything(): MetricSources {
  const config = accepted(parse(oneSite(2)))
  const counters = new Counters()
  counters.events.set("node-down", 1)
  counters.takeovers.set("web", { service: "web", cause: "other", count: 1 })
  counters.roundTrips.set("a2", { peer: "a2", link: 1, buckets: [], sum: 0, count: 0 })
  const status = {
    node: { ...config.nodes[0], health: { clock_deviation_us: 0 } },
    configuration: {},
    ring: { members: config.nodes.map(({ name }) => name) },
    rights: { voice: {}, mandates: [{}] },
    peers: [{ links: [{ in: {} }], drops_large_frames: [1] }],
    flapping: [{}],
    sites: [{ configuration_differs: false }],
    services: [{ replicas: [{ behind: 0 }], site_loss: {}, failures: [{}], pointer_faults: [] }],
    checks: [{ results: [{}] }],
    witness: { uplink: "ok" },
    dropped_datagrams: { forged: 0 },
  }
  const host = { spare_links: [{}], gate: {}, watchdog: {} }
  return { status, host, config, counters, faults: new Set(["memory"]) } as unknown as MetricSources
}
