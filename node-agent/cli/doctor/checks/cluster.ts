/** Checks that the cluster as a whole survives the failures that it is designed for. */
import { judge, type Problem } from "../../status/verdict.ts"
import { type Check, type Finding, fail, faultsOr, pass, warn } from "../check.ts"

const seeStatus = "quorumbeat status"

const warnings = (problems: readonly Problem[]): readonly Finding[] =>
  problems.map(({ text, fix }) => warn(text, fix ?? seeStatus))

export const clusterChecks: readonly Check[] = [
  {
    id: "agent",
    why: "A node without an agent has no vote and runs no service.",
    find: ({ node, agent, isForbidden }) => {
      if (node === undefined) return []
      if (isForbidden)
        return [warn("this user has no permission to query the agent", "sudo quorumbeat doctor")]
      if (agent === undefined) return [fail("cannot reach the agent", "systemctl start quorumbeat")]
      return [pass(`${agent.status.node.name} is ${agent.status.membership}`)]
    },
  },
  {
    id: "cluster-faults",
    why: "An existing fault leaves less redundancy for the next failure.",
    find: ({ agent }) => {
      if (agent === undefined) return []
      const { not_running, faults } = judge(agent)
      const down = not_running.map(({ text, fix }) => fail(text, fix ?? seeStatus))
      return faultsOr([...down, ...warnings(faults)], "none")
    },
  },
  {
    id: "next-failure",
    why: "A cluster must survive the next failure of a node, a site or the witness.",
    find: ({ agent }) => {
      if (agent === undefined) return []
      const { threats, site_loss, limits } = judge(agent)
      const chosen =
        limits.length === 0 ? "" : `, within the limits of this configuration: ${limits.join("; ")}`
      return faultsOr(warnings([...threats, ...site_loss]), `survived by all services${chosen}`)
    },
  },
  {
    id: "witness-place",
    why: "A witness at one of the sites fails together with that site, which stops the other site too.",
    find: async ({ node, addressesOf }) => {
      const { witness, nodes = [], sites = [] } = node?.config ?? {}
      if (witness === undefined) return []
      const { hostname } = new URL(witness.url)
      const addresses = await addressesOf(hostname.replace(/^\[|\]$/g, ""))
      if (addresses.length === 0) return [warn(`${hostname} does not resolve`, `getent hosts ${hostname}`)]
      const near = nodes.filter(({ links, wan }) =>
        [...links, ...(wan === undefined ? [] : [wan])].some(({ host }) => addresses.includes(host)),
      )
      const elsewhere = sites.length === 1 ? "run it on another machine" : "run it at a third location"
      return near.length === 0
        ? [pass(`${hostname} is not one of the nodes`)]
        : [fail(`the witness runs on ${near.map(({ name }) => name).join(", ")}`, elsewhere)]
    },
  },
]
