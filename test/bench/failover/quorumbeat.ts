/** Quorumbeat itself: three agents, and one IPv4 address like the others. */
import { profiles } from "../../../protocol/configuration/profiles.ts"
import type { Cluster } from "../../support/cluster/cluster.ts"
import { type FloatingPlan, prepareCluster } from "../../support/virtual-ips/agents.ts"
import { phasesSince } from "../phases.ts"
import type { System } from "./system.ts"

export function quorumbeat(name: string, title: string, plan: FloatingPlan): System {
  let cluster: Cluster | undefined
  return {
    name,
    title,
    heartbeat: profiles[plan.profile].heartbeat,
    async prepare(stage) {
      const resources = [{ kind: "ip", name: "ipv4", address: `${stage.floating.ipv4}/24` }]
      cluster = await prepareCluster(stage, {
        services: [{ name: "address", resources }],
        trace: false,
        ...plan,
      })
    },
    startOne: (_, node) => cluster?.agent(node).start(),
    isWhole: async () => (await cluster?.strays())?.length === 0,
    phases: (successor, fault, answer) =>
      cluster && plan.trace ? phasesSince(cluster.agent(successor).node.traceFile, fault, answer) : undefined,
    end: async () => await cluster?.end(),
  }
}
