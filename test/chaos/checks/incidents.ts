/** The incidents that the witness has not resolved yet. */
import { setTimeout as sleep } from "node:timers/promises"
import { knownEntry } from "../../../protocol/events/catalogue.ts"
import type { Scene } from "../scene.ts"

/** Time in ms after the recovery. An incident closes only when its condition has been gone for a while. */
export const closedWithin = 180_000

interface Incident {
  readonly id: string
  readonly state: string
  readonly kind: string
  readonly subject: string
  readonly title: string
  readonly detail: string
  /** The witness closes it by the clock, later than a course can wait. */
  readonly isHeld?: boolean
}

export const isOneOff = (kind: string): boolean => knownEntry(kind)?.effect === "happens"

export async function incidentsAtWitness(scene: Scene): Promise<readonly Incident[]> {
  const { incidents } = (await scene.askWitness("/alerts/incidents")) as { incidents: readonly Incident[] }
  const all: Incident[] = []
  for (const incident of incidents) {
    const { id, state, kind } = incident
    const isHeld = isOneOff(kind) || (state === "clearing" && (await holdOf(scene, id)) > closedWithin)
    all.push({ ...incident, isHeld })
  }
  return all
}

/** Time in ms for which an incident that has ended stays. It is ten minutes or more if it flaps, or its node has restarted. */
async function holdOf(scene: Scene, id: string): Promise<number> {
  // A long course leaves many incidents, and the witness limits the rate of requests.
  await sleep(1_000)
  const { history } = (await scene.askWitness(`/alerts/incidents/${id}`)) as { history: { text: string }[] }
  const holds = history.flatMap(({ text }) => /does not recur within (\d+) s/.exec(text)?.[1] ?? [])
  return Number(holds.at(-1) ?? 0) * 1_000
}
