/** After a repair, only the node that serves a service has its virtual IP, its mount or the state MASTER. */
import type { CheckOf } from "../check.ts"
import type { Scene } from "../scene.ts"
import { until } from "./recovery.ts"

/** Time in ms after everything runs again. An agent that has just started may still be cleaning up. */
const removedWithin = 20_000

export const noLeftovers: CheckOf = (scene) => ({
  async repaired() {
    await until("an address is left behind", removedWithin, async () => leftovers(scene))
    await until("a node is in the wrong role", removedWithin, async () => wrongRoles(scene))
  },
})

function wrongRoles({ plan, machines, clients }: Scene): readonly string[] {
  return plan.services.flatMap(({ name, isActiveOn }) => {
    if (isActiveOn === undefined) return []
    const active = machines.nodes
      .filter(isActiveOn)
      .map((each) => each.name)
      .join(" and ")
    const owner = clients.owner(name) ?? ""
    return active === owner
      ? []
      : `${name} is active on ${active || "no node"}, but ${owner || "no node"} serves it`
  })
}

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
