/** Real agents with a virtual IP on eth0 and a second link on eth1, for all tests of a file or `describe`. */
import { afterAll, afterEach, beforeAll } from "vitest"
import { pace, waitFor } from "../cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../cluster/workplace.ts"
import { FloatingAgents } from "./agents.ts"
import { Stage } from "./stage.ts"

const limit = 40_000

export async function until(
  what: string,
  isTrue: () => boolean | Promise<boolean>,
  within = limit,
): Promise<void> {
  await waitFor({ what, limit: within, interval: pace }, async () => (await isTrue()) || undefined)
}

/** `label` and `number` are those of a stage. The first node of a pair is its tie-breaker. */
export function useLinkedNodes(label: string, number: number, nodes: readonly string[]) {
  let workplace: Workplace
  let stage: Stage
  let agents: FloatingAgents

  beforeAll(async () => {
    workplace = await createWorkplace(label)
    stage = new Stage({ label, number, nodes, directory: workplace.directory })
    const pair = nodes.length === 2 ? { tieBreaker: nodes[0] ?? "" } : {}
    agents = new FloatingAgents(stage, {
      program: workplace.program,
      profile: "industrial",
      hasSecondLink: true,
      ...pair,
    })
    await agents.prepare()
    for (const node of nodes) agents.startOne(node)
  })
  afterEach(async ({ task }) => {
    if (task.result?.state === "fail") process.stderr.write(`${await agents.lastWords()}\n`)
  })
  afterAll(async () => {
    await stage.close()
    await removeWorkplace(workplace)
  })

  const serviceAt = async (node: string) => (await agents.status(node))?.status.services[0]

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
    get agents() {
      return agents
    },
    serviceAt,
    ownerAmong,
    ip: (machine: string, command: string): string => stage.network.run(machine, "ip", command.split(" ")),
    answers: (address: string, machine = "client"): boolean =>
      stage.network.succeeds(machine, "ping", ["-c", "1", "-W", "0.3", address]),
    /** Starts the agents that have ended. */
    async settled(): Promise<{ readonly owner: string; readonly others: readonly string[] }> {
      for (const node of nodes) if (!agents.child(node).isRunning) agents.startOne(node)
      await agents.whole(limit)
      const owner = await ownerAmong(nodes)
      return { owner, others: nodes.filter((node) => node !== owner) }
    },
    async kill(node: string): Promise<void> {
      agents.child(node).signalGroup("SIGKILL")
      await agents.child(node).ended
    },
  }
}
