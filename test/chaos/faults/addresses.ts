/** What scripts, network managers and operators do to a virtual IP behind the agent's back. */
import { pick } from "../chance.ts"
import { address, addressIn } from "../services/address.ts"
import type { Step } from "../step.ts"

export const addressFaults: readonly Step[] = [
  onAddress("address-replaced", "owner", ["replace"]),
  onAddress("address-added-again", "owner", ["delete", "add"]),
  onAddress("address-on-standby", "standby", ["add"]),
]

/** `verbs` are those of `ip address`. */
function onAddress(name: string, target: "owner" | "standby", verbs: readonly string[]): Step {
  return {
    name,
    weight: 1,
    fits: ({ services }) => services.includes(address),
    choose({ plan, cluster, clients }, random) {
      const ip = addressIn(plan)
      const owner = clients.owner(address.name)
      // A machine without a gate answers for any address that it is given.
      const candidates = cluster.agents.filter(
        ({ name, machine }) =>
          machine.isOn &&
          (name === owner) === (target === "owner") &&
          machine.run("sh", "-c", "nft list set inet quorumbeat gated4 2>&1 || true").includes(ip),
      )
      if (candidates.length === 0) return undefined
      const { name: node, machine } = pick(random, candidates)
      const command = (verb: string): string => `ip address ${verb} ${ip}/24 dev eth0`
      // The agent may add or remove the address at the same moment.
      const attempt = (script: string) => machine.run("sh", "-c", `{ ${script}; } 2>&1 || true`)
      const script = verbs.map(command).join("; ")
      return {
        text: `a script on ${node} runs: ${script}`,
        run: () => attempt(script),
        undo: () => attempt(`ip -o address show to ${ip} | grep -qv metric && ${command("delete")}`),
      }
    },
  }
}
