/**
 * The same status under the names of ha_cluster_exporter, so that dashboards and rules made for Corosync and
 * Pacemaker show this cluster. Pure.
 */
import { expectedVotes, majority, votesOf } from "../../../protocol/configuration/votes.ts"
import type { Metric, Sample } from "../../../protocol/exposition.ts"
import { siteId } from "../../../protocol/units.ts"
import type { MetricSources } from "./node-metrics.ts"

export function corosyncMetrics({ status, config }: Omit<MetricSources, "counters">): readonly Metric[] {
  const { node, peers, ring, rights, services } = status
  const site = siteId(node.site)
  const members = config.nodes.filter(({ name }) => ring?.members.includes(name) ?? false)
  const expected = expectedVotes(config, site)
  const memberIds = members.map(({ id }) => id)
  const links = peers.flatMap(({ id, links: all }) => all.map((each) => ({ id, ...each })))
  const gauge = (name: string, help: string, samples: readonly Sample[]): Metric => ({
    name: `ha_cluster_${name}`,
    type: "gauge",
    help,
    samples,
  })
  const votes: Readonly<Record<string, number>> = {
    expected_votes: expected,
    highest_expected: expected,
    total_votes: votesOf(config, site, memberIds),
    quorum: majority(expected),
  }
  return [
    gauge("corosync_quorate", "Whether the site has quorum.", [{ value: rights.voice.held ? 1 : 0 }]),
    gauge(
      "corosync_quorum_votes",
      "Votes of this site.",
      Object.entries(votes).map(([type, value]) => ({ labels: { type }, value })),
    ),
    gauge(
      "corosync_member_votes",
      "Votes of each member.",
      members.map(({ id, name, votes: value }) => ({
        labels: { node_id: id, node: name, local: String(name === node.name) },
        value,
      })),
    ),
    gauge(
      "corosync_rings",
      "Links to other nodes: 1 healthy, 0 faulty.",
      links.map(({ id, link, address, state }) => ({
        labels: { ring_id: ring?.id ?? "", node_id: id, number: link - 1, address },
        value: state === "down" ? 0 : 1,
      })),
    ),
    gauge("corosync_ring_errors", "Number of faulty links.", [
      { value: links.filter(({ state }) => state === "down").length },
    ]),
    gauge("pacemaker_nodes", "Nodes and their states.", [
      ...[{ ...node, state: "alive" }, ...peers].flatMap(({ name, state, standby }) => {
        const status_ = state === "alive" ? "online" : "offline"
        const all = [status_, ...(standby ? ["standby"] : [])]
        return all.map((each) => ({ labels: { node: name, type: "member", status: each }, value: 1 }))
      }),
    ]),
    gauge(
      "pacemaker_resources",
      "Services and their states.",
      services.map(({ name, owner = "", state, mode }) => ({
        labels: {
          node: owner,
          resource: name,
          role: state === "running" ? "started" : "stopped",
          managed: String(mode === "automatic"),
          status: state === "running" ? "active" : state,
          agent: "quorumbeat",
          group: "",
          clone: "",
        },
        value: 1,
      })),
    ),
    gauge(
      "pacemaker_fail_count",
      "Failures of services, by node.",
      services.flatMap(({ name, failures }) =>
        failures.map(({ node: on, count }) => ({ labels: { node: on, resource: name }, value: count })),
      ),
    ),
    gauge("pacemaker_stonith_enabled", "Whether fence devices are configured.", [
      { value: (config.fences ?? []).length > 0 ? 1 : 0 },
    ]),
    gauge(
      "scrape_success",
      "Whether the values could be read.",
      ["corosync", "pacemaker"].map((collector) => ({ labels: { collector }, value: 1 })),
    ),
  ]
}
