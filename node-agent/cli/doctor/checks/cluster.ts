/** Checks that the cluster as a whole survives the failures that it is designed for. */
import { doubtsIn } from "../../status/threats.ts"
import { judge, type Problem } from "../../status/verdict.ts"
import { type Check, type Finding, fail, faultsOr, pass, unknown, warn, withAgent } from "../check.ts"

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
      const { name } = agent.status.node
      if (judge(agent).kind === "hangs")
        return [warn(`the real-time process of ${name} does not respond`, seeStatus)]
      const found = `${name} is ${agent.status.membership}`
      return [agent.status.membership === "operational" ? pass(found) : warn(found, seeStatus)]
    },
  },
  {
    id: "cluster-faults",
    why: "An existing fault leaves less redundancy for the next failure.",
    find: (machine) => {
      const { agent } = machine
      if (agent === undefined) return withAgent(machine, () => [])
      const { not_running, faults } = judge(agent)
      const down = not_running.map(({ text, fix }) => fail(text, fix ?? seeStatus))
      return faultsOr([...down, ...warnings(faults)], "none")
    },
  },
  {
    id: "next-failure",
    why: "A cluster must survive the next failure of a node, a site or the witness.",
    find: (machine) =>
      withAgent(machine, (agent) => {
        const { kind, not_running, threats, site_loss, limits, next_failure, standby_site } = judge(agent)
        if (kind === "no-rights") return [unknown("this node has no quorum", seeStatus)]
        if (agent.status.outlook === undefined)
          return [unknown("the running agent is too old to report it", "systemctl restart quorumbeat")]
        const stopped = not_running.map(({ text }) => unknown(text, seeStatus))
        const doubts = doubtsIn(agent.status).map((text) => unknown(text, seeStatus))
        const chosen =
          limits.length === 0 ? "" : `, within the limits of this configuration: ${limits.join("; ")}`
        return faultsOr(
          [...warnings([...threats, ...site_loss]), ...stopped, ...doubts],
          next_failure.outcome === "unknown"
            ? ["no service runs at this site", ...standby_site].join("; ")
            : `survived by all services${chosen}`,
        )
      }),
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
      if (near.length === 0 && addresses.some((address) => /^(127\.|::1$)/.test(address)))
        return [
          unknown(
            `${hostname} is a loopback address, so the witness runs here or behind a tunnel`,
            `if it runs on a node, ${elsewhere}`,
          ),
        ]
      return near.length === 0
        ? [pass(`${hostname} is not one of the nodes' ring or WAN addresses`)]
        : [fail(`the witness runs on ${near.map(({ name }) => name).join(", ")}`, elsewhere)]
    },
  },
]
