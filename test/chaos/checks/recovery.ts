/** Within a bound after the faults end, everything runs and every incident is closed. */
import { NotInTime, now, waitFor } from "../../support/cluster/waiting.ts"
import { type CheckOf, Finding } from "../check.ts"
import type { Scene } from "../scene.ts"
import { closedWithin, incidentsAtWitness } from "./incidents.ts"

/** Time in ms. It includes the pauses between the restarts of a service, and the copy of a database. */
const runsWithin = 120_000

export const recovery: CheckOf = (scene) => ({
  async repaired() {
    const from = now()
    await until("not everything runs", runsWithin, () => notRunning(scene))
    scene.say(`  everything runs after ${((now() - from) / 1_000).toFixed(1)} s`)
    await cleanUpAsAdvised(scene)
  },
  async end() {
    await until("not every incident is closed", closedWithin, async () => [
      ...(await cleanUpAsAdvised(scene)),
      ...(await notRunning(scene)),
      ...(await Promise.all(scene.cluster.agents.map((agent) => agent.complaints()))).flat(),
      ...(await incidentsAtWitness(scene))
        .filter(({ isHeld }) => !isHeld)
        .map(({ kind, state, title, detail }) => `incident ${kind} is ${state}: ${title} (${detail})`),
    ])
    scene.say("  all nodes are healthy, and every incident is closed")
  },
})

/**
 * A database's failures at the standby site degrade the status for an hour, unless an operator clears them
 * (SPEC S31.8). Resolves with the reasons that gave this advice.
 */
async function cleanUpAsAdvised({ cluster, operator }: Scene): Promise<readonly string[]> {
  const reasons: string[] = []
  for (const agent of cluster.agents)
    for (const { name, site_loss: loss } of (await agent.status())?.status.services ?? []) {
      if (loss?.outcome !== "unknown" || !loss.reason.includes(`service cleanup ${name}`)) continue
      reasons.push(loss.reason)
      await operator.type(agent, ["service", "cleanup", name])
    }
  return reasons
}

/** The start of a course. */
export function started(scene: Scene): Promise<void> {
  return until("the new cluster is not healthy", runsWithin, async () => [
    ...(await notRunning(scene)),
    ...(await Promise.all(scene.cluster.agents.map((agent) => agent.complaints()))).flat(),
  ])
}

export async function until(
  problem: string,
  limit: number,
  lacks: () => Promise<readonly string[]>,
): Promise<void> {
  let last: readonly string[] = []
  try {
    await waitFor({ what: problem, limit, interval: 500 }, async () => {
      last = await lacks()
      return last.length === 0 || undefined
    })
  } catch (cause) {
    throw cause instanceof NotInTime ? new Finding(`${problem} after ${limit / 1_000} s`, last) : cause
  }
}

async function notRunning(scene: Scene): Promise<readonly string[]> {
  const { plan, clients, cluster } = scene
  await scene.revive()
  const silent = plan.services.flatMap(({ name }) =>
    clients.locations
      .filter((location) => clients.since(name, now() - 500, location).length === 0)
      .map((location) => `${name} does not answer the client at ${location}`),
  )
  return [...silent, ...(await cluster.strays())]
}
