/** After a repair, a virtual IP is on no node but the one that serves it. */
import type { CheckOf } from "../check.ts"
import type { Scene } from "../scene.ts"
import { until } from "./recovery.ts"

/** Time in ms after everything runs again. An agent that has just started may still be cleaning up. */
const removedWithin = 20_000

export const noLeftovers: CheckOf = (scene) => ({
  repaired: () => until("an address is left behind", removedWithin, async () => leftovers(scene)),
})

function leftovers({ plan, machines, cluster, clients }: Scene): readonly string[] {
  const services = plan.services.filter(({ hasAddresses }) => hasAddresses)
  if (services.length === 0) return []
  return cluster.agents.flatMap(({ name: node, machine }) => {
    const assigned = machine.ip("-brief address show")
    return services.flatMap(({ name, ways }) => {
      const owner = clients.owner(name)
      const addresses = node === owner ? [] : [...new Set(ways(plan, machines).map(({ host }) => host))]
      return addresses
        .filter((address) => assigned.includes(` ${address}/`))
        .map((address) => `${node} has ${address}, but ${owner ?? "no node"} serves ${name}`)
    })
  })
}
