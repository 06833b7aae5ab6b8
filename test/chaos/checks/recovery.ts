/** Within a bound after the faults end, everything runs and every incident is closed. */
import { setTimeout as sleep } from "node:timers/promises"
import { knownEntry } from "../../../protocol/events/catalogue.ts"
import { NotInTime, now, waitFor } from "../../support/cluster/waiting.ts"
import { type CheckOf, Finding } from "../check.ts"
import type { Scene } from "../scene.ts"

/** Time in ms. It includes the pauses between the restarts of a service, and the copy of a database. */
const runsWithin = 120_000
/** Time in ms after that. An incident closes only when its condition has been gone for a while. */
const closedWithin = 180_000

export const recovery: CheckOf = (scene) => ({
  async repaired() {
    const from = now()
    await until("not everything runs", runsWithin, () => notRunning(scene))
    scene.say(`  everything runs after ${((now() - from) / 1_000).toFixed(1)} s`)
  },
  async end() {
    await until("not every incident is closed", closedWithin, async () => [
      ...(await notRunning(scene)),
      ...(await Promise.all(scene.cluster.agents.map((agent) => agent.complaints()))).flat(),
      ...(await incidents(scene)),
    ])
    scene.say("  all nodes are healthy, and every incident is closed")
  },
})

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

interface Incident {
  readonly id: string
  readonly state: string
  readonly kind: string
  readonly title: string
  readonly detail: string
}

/** Without those that the witness closes by the clock, later than a course can wait. */
async function incidents(scene: Scene): Promise<readonly string[]> {
  const { incidents } = (await scene.askWitness("/alerts/incidents")) as { incidents: readonly Incident[] }
  const open: string[] = []
  for (const { id, state, kind, title, detail } of incidents) {
    const isOccurrence = knownEntry(kind)?.effect === "happens"
    if (isOccurrence || (state === "clearing" && (await holdOf(scene, id)) > closedWithin)) continue
    open.push(`incident ${kind} is ${state}: ${title} (${detail})`)
  }
  return open
}

/** Time in ms for which an incident that has ended stays. It is ten minutes or more if it flaps, or its node has restarted. */
async function holdOf(scene: Scene, id: string): Promise<number> {
  // A long course leaves many incidents, and the witness limits the rate of requests.
  await sleep(1_000)
  const { history } = (await scene.askWitness(`/alerts/incidents/${id}`)) as { history: { text: string }[] }
  const holds = history.flatMap(({ text }) => /does not recur within (\d+) s/.exec(text)?.[1] ?? [])
  return Number(holds.at(-1) ?? 0) * 1_000
}
