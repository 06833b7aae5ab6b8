/** The metrics of a node, from its newest status. Pure. */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { Metric, Sample } from "../../../protocol/exposition.ts"
import type { HostStatus } from "../../status/report/host-status.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { type Counters, type RoundTrips, roundTripBounds } from "./counters.ts"

export interface MetricSources {
  readonly status: NodeStatus
  readonly host: HostStatus
  readonly config: ClusterConfig
  readonly counters: Counters
  /** Checks that find a fault in the machine. */
  readonly faults: ReadonlySet<string>
}

export function nodeMetrics({ status, host, config, counters, faults }: MetricSources): readonly Metric[] {
  const { node, ring, rights, peers, services, witness } = status
  const health = node.health
  const replicas = services.flatMap(({ name: service, replicas: all = [] }) =>
    all.map((each) => ({ service, ...each })),
  )
  const links = peers.flatMap(({ name, links: all }) => all.map((each) => ({ peer: name, ...each })))
  const gauge = (name: string, help: string, samples: readonly Sample[]): Metric => ({
    name: `quorumbeat_${name}`,
    type: "gauge",
    help,
    samples,
  })
  const counter = (name: string, help: string, samples: readonly Sample[]): Metric => ({
    ...gauge(name, help, samples),
    type: "counter",
  })
  return [
    gauge("info", "The node and its configuration.", [
      {
        labels: {
          cluster: status.cluster,
          site: node.site,
          node: node.name,
          profile: config.profile,
          configuration: status.configuration.version,
        },
        value: 1,
      },
    ]),
    gauge("quorate", "Whether this node's membership may act for its site.", [
      { value: flag(rights.voice.held) },
    ]),
    gauge(
      "machine_fault",
      "Checks of `quorumbeat doctor` that find a persistent fault in the machine.",
      [...faults].map((check) => ({ labels: { check }, value: 1 })),
    ),
    gauge("ring_members", "Members of this node's ring.", [{ value: ring?.members.length ?? 0 }]),
    gauge("nodes", "Other nodes by state.", [
      ...["alive", "init", "down"].map((state) => ({
        labels: { state },
        value: peers.filter((each) => each.state === state).length,
      })),
    ]),
    gauge(
      "node_flapping",
      "Nodes that keep breaking the ring.",
      (status.flapping ?? []).map(({ node }) => ({ labels: { node }, value: 1 })),
    ),
    gauge(
      "node_held",
      "Whether a flapping node is kept out of the ring.",
      (status.flapping ?? []).map(({ node, held }) => ({ labels: { node }, value: flag(held) })),
    ),
    gauge("ring_lease_seconds", "Remaining time of the ring lease.", [
      { value: (rights.ring_lease_ms ?? 0) / 1_000 },
    ]),
    gauge(
      "ticket_held",
      "Whether this site holds the ticket.",
      rights.mandates.map(({ ticket, held }) => ({ labels: { ticket }, value: flag(held) })),
    ),
    gauge(
      "ticket_seconds",
      "Remaining time of the ticket.",
      rights.mandates.map(({ ticket, remaining_ms }) => ({
        labels: { ticket },
        value: (remaining_ms ?? 0) / 1_000,
      })),
    ),
    gauge(
      "link_up",
      "Whether frames pass the link in both directions.",
      links.map(({ peer, link, state }) => ({ labels: { peer, link }, value: flag(state !== "down") })),
    ),
    gauge(
      "link_drops_large_frames",
      "Links that carry small frames but drop full-size ones. The WAN is link 1 of its peer.",
      peers.flatMap(({ name: peer, drops_large_frames: all = [] }) =>
        all.map((link) => ({ labels: { peer, link }, value: 1 })),
      ),
    ),
    gauge(
      "spare_link_usable",
      "Whether this node's serial line or disk is open, and neither hangs nor is too slow for the lease.",
      (host.spare_links ?? []).map(({ link, reason, trouble }) => ({
        labels: { link: link + 1 },
        value: flag(reason === "" && trouble === undefined),
      })),
    ),
    gauge(
      "site_configuration_differs",
      "Whether the other site has had a different configuration for longer than a change takes to spread.",
      status.sites.flatMap(({ name: site, configuration_differs: differs }) =>
        differs === undefined ? [] : [{ labels: { site }, value: flag(differs) }],
      ),
    ),
    gauge(
      "link_loss_ratio",
      "Share of frames lost, by direction.",
      links.flatMap((each) => directions(each, ({ loss_percent }) => loss_percent / 100)),
    ),
    gauge(
      "link_jitter_seconds",
      "Typical variation of the round-trip time, by the node that measures it.",
      links.flatMap((each) => directions(each, ({ jitter_ms }) => jitter_ms / 1_000)),
    ),
    {
      name: "quorumbeat_link_round_trip_seconds",
      type: "histogram",
      help: "Typical round-trip time of the link, sampled once a second.",
      samples: [...counters.roundTrips.values()].flatMap(histogram),
    },
    gauge("scheduling_delay_seconds", "Worst delay of the agent in the last second.", [
      { value: host.lateness_ms / 1_000 },
    ]),
    gauge(
      "clock_deviation_seconds",
      "How far the system clock is ahead of its source.",
      health?.clock_deviation_us === undefined ? [] : [{ value: health.clock_deviation_us / 1_000_000 }],
    ),
    gauge("clock_synchronised", "Whether a time daemon keeps the system clock synchronised.", [
      { value: flag(health?.clock_source === "ntp" || health?.clock_source === "ptp") },
    ]),
    gauge(
      "service_active",
      "Whether the service runs, by its owner.",
      services.map(({ name, owner = "", state }) => ({
        labels: { service: name, owner },
        value: flag(state === "running"),
      })),
    ),
    gauge(
      "service_down",
      "Whether the service should run at this site and does not.",
      services.map(({ name, down, expected, state }) => ({
        labels: { service: name },
        value: flag(down || (expected === true && state !== "running")),
      })),
    ),
    gauge(
      "service_blocked",
      "Whether the service is waiting for its previous owner to be fenced.",
      services.map(({ name, state }) => ({ labels: { service: name }, value: flag(state === "blocked") })),
    ),
    gauge(
      "replica_in_sync",
      "Whether the node has every acknowledged write, by its role in a service with replicas.",
      replicas.map(({ service, node: on, role, in_sync }) => ({
        labels: { service, node: on, role },
        value: flag(in_sync),
      })),
    ),
    gauge(
      "replica_behind_bytes",
      "How far the replica is behind its primary, rounded down to a power of two; 0 below 1 MiB.",
      replicas.flatMap(({ service, node: on, behind }) =>
        behind === undefined ? [] : [{ labels: { service, node: on }, value: behind }],
      ),
    ),
    gauge(
      "replica_faults",
      "Number of faults that the node reports about its instance, such as a paused replay.",
      replicas.map(({ service, node: on, notes = [] }) => ({
        labels: { service, node: on },
        value: notes.filter(({ effect }) => effect !== "info").length,
      })),
    ),
    gauge(
      "replica_diverged",
      "Whether the node has saved writes that may have been acknowledged and exist nowhere else.",
      replicas.map(({ service, node: on, diverged }) => ({
        labels: { service, node: on },
        value: flag(diverged?.acknowledged === true),
      })),
    ),
    gauge(
      "site_loss_survived",
      "Whether another site is known to be able to take over a service with replicas, with all writes, if the primary's site is lost.",
      services.flatMap(({ name: service, site_loss: loss }) => {
        if (loss === undefined) return []
        const labels = { service, other_sites: loss.synchronous ? "in-sync" : "follow" }
        return [{ labels, value: flag(loss.outcome === "survived") }]
      }),
    ),
    gauge(
      "writes_waiting",
      "Whether the primary at this site acknowledges no writes, because it waits for replicas.",
      services
        .filter((service) => service.replicas !== undefined)
        .map(({ name: service, stalled, writes_wait_for }) => ({
          labels: { service },
          value: flag((stalled ?? writes_wait_for) !== undefined),
        })),
    ),
    counter(
      "takeovers_total",
      "Changes of a service's owner, by cause.",
      [...counters.takeovers.values()].map(({ service, cause, count }) => ({
        labels: { service, cause },
        value: count,
      })),
    ),
    gauge(
      "witness_reachable",
      "Whether this node reaches the witness.",
      witness.state === "none" || witness.uplink === undefined
        ? []
        : [{ value: flag(witness.uplink === "ok") }],
    ),
    gauge("gate_ready", "Whether the kernel can block virtual IPs.", [
      ...(host.gate.kind === "none" ? [] : [{ value: flag(host.gate.kind === "ready") }]),
    ]),
    gauge("watchdog_armed", "Whether the machine's watchdog is armed.", [
      ...(host.watchdog === undefined ? [] : [{ value: flag(host.watchdog.state === "armed") }]),
    ]),
    counter(
      "events_total",
      "Events by kind, as alerts name them.",
      [...counters.events].map(([kind, value]) => ({ labels: { kind }, value })),
    ),
    counter(
      "datagrams_dropped_total",
      "Datagrams that the agent refused, by reason.",
      Object.entries(status.dropped_datagrams).map(([reason, value]) => ({ labels: { reason }, value })),
    ),
  ]
}

const flag = (holds: boolean): number => (holds ? 1 : 0)

type Link = NodeStatus["peers"][number]["links"][number] & { readonly peer: string }
type Figures = Pick<Link["in"], "jitter_ms" | "loss_percent">

function directions({ peer, link, in: incoming, out }: Link, value: (figures: Figures) => number): Sample[] {
  const labels = { peer, link }
  return [
    { labels: { ...labels, direction: "in" }, value: value(incoming) },
    ...(out === undefined ? [] : [{ labels: { ...labels, direction: "out" }, value: value(out) }]),
  ]
}

function histogram({ peer, link, buckets, sum, count }: RoundTrips): readonly Sample[] {
  const labels = { peer, link }
  return [
    ...roundTripBounds.map((le, index) => ({
      suffix: "_bucket",
      labels: { ...labels, le },
      value: buckets[index] ?? 0,
    })),
    { suffix: "_bucket", labels: { ...labels, le: "+Inf" }, value: count },
    { suffix: "_sum", labels, value: sum },
    { suffix: "_count", labels, value: count },
  ]
}
