/** Real agents with a virtual IP on eth0 and a second link on eth1, for all tests of a file or `describe`. */

import { afterAll, afterEach, beforeAll } from "vitest"
import type { Cluster } from "../cluster/cluster.ts"
import type { ServicePlan } from "../cluster/cluster-toml.ts"
import { lastWords } from "../cluster/last-words.ts"
import { pace, waitFor } from "../cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../cluster/workplace.ts"
import { prepareCluster } from "./agents.ts"
import { Stage } from "./stage.ts"

const limit = 40_000

export async function until(
  what: string,
  isTrue: () => boolean | Promise<boolean>,
  within = limit,
): Promise<void> {
  await waitFor({ what, limit: within, interval: pace }, async () => (await isTrue()) || undefined)
}

/** `number` is that of a stage. The first node of a pair is its tie-breaker. */
export function useLinkedNodes(number: number, nodes: readonly string[], services?: readonly ServicePlan[]) {
  let workplace: Workplace
  let stage: Stage
  let cluster: Cluster

  beforeAll(async () => {
    workplace = await createWorkplace("virtual-ips")
    stage = new Stage({ number, nodes, directory: workplace.directory, hasSecondLink: true })
    cluster = await prepareCluster(stage, {
      program: workplace.program,
      profile: "industrial",
      ...(services && { services }),
    })
    cluster.startAgents()
  })
  afterEach(async ({ task }) => {
    if (task.result?.state === "fail") process.stderr.write(`${await lastWords(cluster.agents)}\n`)
  })
  afterAll(async () => {
    await cluster.end()
    await stage.machines.remove()
    await removeWorkplace(workplace)
  })

  const serviceAt = async (node: string) => (await cluster.agent(node).status())?.status.services[0]

  /** The node that runs the service, once these nodes agree on it and on who is unable (`NODE CAUSE`). */
  function ownerAmong(among: readonly string[], unable: readonly string[] = []): Promise<string> {
    let seen = ""
    return waitFor(
      { what: `an owner among ${among}`, limit, interval: pace, instead: () => seen },
      async () => {
        const services = await Promise.all(among.map(serviceAt))
        seen = JSON.stringify(services.map((each) => [each?.state, each?.owner, each?.unable]))
        const owner = services[0]?.owner
        const isAgreed = services.every(
          (each) =>
            each?.state === "running" &&
            each.owner === owner &&
            each.unable.map(({ node, cause }) => `${node} ${cause}`).join() === unable.join(),
        )
        return isAgreed ? among.find((node) => node === owner) : undefined
      },
    )
  }

  return {
    get stage() {
      return stage
    },
    get cluster() {
      return cluster
    },
    get program() {
      return workplace.program
    },
    serviceAt,
    ownerAmong,
    ip: (machine: string, command: string): string => stage.machines.of(machine).ip(command),
    answers: (address: string, machine = "client"): boolean =>
      stage.network.succeeds(machine, "ping", ["-c", "1", "-W", "0.3", address]),
    /** Undoes all faults first. */
    async settled(): Promise<{ readonly owner: string; readonly others: readonly string[] }> {
      await cluster.heal()
      await cluster.whole(limit)
      const owner = await ownerAmong(nodes)
      return { owner, others: nodes.filter((node) => node !== owner) }
    },
    kill: (node: string): Promise<void> => cluster.agent(node).kill(),
  }
}
