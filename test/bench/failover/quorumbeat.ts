/** Quorumbeat itself, with one IPv4 address like the others. */
import { profiles, timingsOfNewClusters } from "../../../protocol/configuration/profiles.ts"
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
      await cluster.startWitness()
    },
    startOne: (_, node) => cluster?.agent(node).start(),
    isWhole: async () =>
      cluster !== undefined &&
      (await cluster.strays()).length === 0 &&
      (!plan.hasWitness || (await isVoteIdle(cluster))),
    phases: (successor, fault, answer) =>
      cluster && plan.trace ? phasesSince(cluster.agent(successor).node.traceFile, fault, answer) : undefined,
    end: async () => await cluster?.end(),
  }
}

/** The pair of the README: two nodes, a witness, and the timings that `quorumbeat init` writes. */
export function pair(program: string, trace: boolean): System {
  const nodes = ["a1", "a2"]
  const system = quorumbeat("pair", "Quorumbeat, two nodes and a witness, as `init` sets them up", {
    program,
    trace,
    profile: "industrial",
    timings: timingsOfNewClusters,
    sites: [{ name: "site", nodes }],
    hasWitness: true,
    isWitnessBehindCable: true,
  })
  return { ...system, nodes, isSingleUse: true }
}

/** In ms. The forecast of a failover is about 1.1 s, plus what is left of a vote that the witness has given. */
const idleBound = 1_500

/** True if each node reaches the witness, and would not have to wait for an earlier vote to expire. */
async function isVoteIdle({ agents }: Cluster): Promise<boolean> {
  const answers = await Promise.all(agents.map((agent) => agent.status()))
  return answers.every((answer) => {
    if (answer === undefined) return false
    const { witness, forecast = [] } = answer.status
    const quick = forecast.filter(
      ({ kind, outcome, within_ms = 0 }) =>
        kind === "node" && outcome === "survived" && within_ms < idleBound,
    )
    return witness.state === "ok" && quick.length === agents.length
  })
}
