/** Quorumbeat itself: three agents, the address behind the gate. */
import type { Cluster } from "../../support/cluster/cluster.ts"
import { type FloatingPlan, prepareCluster } from "../../support/virtual-ips/agents.ts"
import type { System } from "./system.ts"

export function quorumbeat(name: string, title: string, plan: FloatingPlan): System {
  let cluster: Cluster | undefined
  return {
    name,
    title,
    async prepare(stage) {
      cluster = await prepareCluster(stage, plan)
    },
    startOne: (_, node) => cluster?.agent(node).start(),
    isWhole: async () => (await cluster?.strays())?.length === 0,
    end: async () => await cluster?.end(),
  }
}
