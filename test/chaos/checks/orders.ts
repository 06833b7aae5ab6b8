/** No order is forgotten, and no cancelled one returns. */
import { now } from "../../support/cluster/waiting.ts"
import { type CheckOf, Finding } from "../check.ts"

/** Time in ms in which a status may still be from before the order. */
const statusDelay = 1_500

export const orders: CheckOf = (scene) => {
  let [restartedAt, compared] = [0, 0]
  async function compare(): Promise<void> {
    const noted = [...scene.operator.notebook.orders]
    if (noted.length === 0) return
    for (const agent of scene.cluster.agents) {
      const asked = now()
      const answer = await scene.displays.status(agent)
      if (answer?.status === undefined) continue
      const listed = (answer.status.orders ?? []).map(
        ({ order, service, node }) => `${order} ${service ?? node ?? ""}`,
      )
      for (const [key, { stands, at }] of noted) {
        if (asked - answer.age_ms < at + statusDelay) continue
        if (listed.includes(key) !== stands)
          throw new Finding(
            `${agent.name} ${stands ? "has forgotten the" : "has the cancelled"} order ${key}`,
            listed,
          )
        compared += 1
      }
    }
    for (const { name } of scene.plan.services) {
      const order = scene.operator.notebook.orders.get(`stop ${name}`)
      if (
        order?.stands &&
        order.at < restartedAt &&
        scene.clients.locations.some((each) => scene.clients.since(name, restartedAt, each).length > 0)
      )
        throw new Finding(`${name} was stopped by an operator, and answers after a restart of all nodes`)
    }
  }
  return {
    after({ resetsAll }) {
      if (resetsAll) restartedAt = now()
    },
    beforeRepair: compare,
    repaired: compare,
    end: () => scene.say(`  the status had the operator's orders in all ${compared} comparisons`),
  }
}
