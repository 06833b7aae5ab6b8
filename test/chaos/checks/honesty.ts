/** When clients get no answer for longer than any failover should take, no display says healthy. */
import { setTimeout as sleep } from "node:timers/promises"
import { now } from "../../support/cluster/waiting.ts"
import { type CheckOf, Finding } from "../check.ts"
import { readingOf } from "../displays/displays.ts"
import type { Reading } from "../displays/reading.ts"
import { clockTime, type Scene } from "../scene.ts"
import { allowance, seconds, silenceNoticedWithin } from "./allowance.ts"

export const honesty: CheckOf = (scene) => {
  const { plan, clients, displays, operator } = scene
  const silentSince = (service: string): number =>
    Math.max(
      clients.all(service).findLast(({ isUsual }) => isUsual)?.at ?? now(),
      operator.wantedSince(service),
    )
  const isOverdue = (service: string): boolean =>
    now() - silentSince(service) > displays.longestTime(service) + allowance
  return {
    // For the times that the status names.
    begin: () => displays.statuses(),
    async watch() {
      const down = plan.services.map(({ name }) => name).filter(isOverdue)
      if (down.length === 0) return
      const readAt = now()
      const from = Math.min(...down.map(silentSince))
      const healthy = (await readAll(scene, readAt - from)).filter(({ isHealthy }) => isHealthy)
      // A display may be ahead of the clients while the service starts.
      await sleep(allowance)
      const service = down.find((name) => silentSince(name) < readAt - allowance)
      if (service !== undefined && healthy.length > 0)
        throw new Finding(`a display says healthy while ${service} is down`, [
          `no answer since ${clockTime(silentSince(service))}, which was ${seconds(readAt - silentSince(service))} before:`,
          ...healthy.map(({ display, words }) => `${display} said: ${words}`),
        ])
    },
  }
}

/** The witness knows only what it is told, so it gets more time unless all nodes run and reach it. */
async function readAll({ cluster, displays, inEffect }: Scene, outage: number): Promise<readonly Reading[]> {
  const [statuses, ofWitness, ...ofNodes] = await Promise.all([
    displays.statuses(),
    displays.ofWitness(),
    ...cluster.agents.map((agent) => displays.ofNode(agent)),
  ])
  const reporting = statuses.filter(({ status }) => status.witness.state === "ok")
  const isTold = reporting.length === cluster.agents.length && inEffect.every(({ isCommand }) => isCommand)
  const counts = ofWitness !== undefined && (isTold || outage > silenceNoticedWithin)
  return [...statuses.map(readingOf), ...ofNodes.flat(), ...(counts ? [ofWitness] : [])]
}
