/** Quorumbeat on a stage: one site, one service, the virtual IPs and nothing else. */
import { Cluster, type ClusterPlan } from "../cluster/cluster.ts"
import type { Stage } from "./stage.ts"

export type FloatingPlan = Pick<ClusterPlan, "program" | "profile" | "services"> &
  Partial<Pick<ClusterPlan, "timings" | "trace" | "sites" | "hasWitness" | "isWitnessBehindCable">>

/** No agent runs yet. Each interface carries a link, and the first node of a pair is its tie-breaker. */
export function prepareCluster(stage: Stage, plan: FloatingPlan): Promise<Cluster> {
  const { machines, nodes, directory, floating } = stage
  const [first = ""] = nodes
  const resources = [
    { kind: "ip", name: "ipv4", address: `${floating.ipv4}/24` },
    { kind: "ip", name: "ipv6", address: `${floating.ipv6}/64`, device: "eth0" },
  ]
  return Cluster.prepare({
    ...{ name: "floating", directory, machines, links: machines.of(first).addresses.length },
    ...{ timings: {}, hasWitness: false, hasLedger: false, trace: true },
    sites: [{ name: "site", nodes, ...(nodes.length === 2 ? { tieBreaker: first } : {}) }],
    services: [{ name: "address", resources }],
    ...plan,
  })
}
