/** Checks that the cluster as a whole survives the failures that it is designed for. */
import { addReceiver, unwatchedNode } from "../../../host/witness/receivers.ts"
import { doubtsIn } from "../../../status/verdict/threats.ts"
import { judge, type Problem } from "../../../status/verdict/verdict.ts"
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
        const { next_failure, threats, site_loss, standby_site } = judge(agent)
        const { outcome, text, details, data = [] } = next_failure
        const found = [text, ...details, ...standby_site].join("; ")
        if (outcome === "survived")
          return [
            pass(found),
            ...data.map((line) => (line.fix === undefined ? pass(line.text) : warn(line.text, line.fix))),
          ]
        const problems = warnings([...threats, ...site_loss])
        if (problems.length > 0)
          return [...problems, ...doubtsIn(agent.status).map((doubt) => unknown(doubt, seeStatus))]
        return [
          outcome === "unknown"
            ? unknown(found.replace(/^unknown[:;] /, ""), seeStatus)
            : warn(found, seeStatus),
        ]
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
  {
    id: "witness-sealing",
    why: "A witness can forge any data that the nodes accept from it without encryption.",
    find: (machine) => {
      if (machine.node?.config.witness === undefined) return []
      return withAgent(machine, ({ status }) => {
        const older = status.witness.unsealed_for ?? [status.node.name]
        if (older.length === 0)
          return [pass("this node accepts only configurations and cluster state that a node has encrypted")]
        const found = `the witness can still forge cluster state: ${older.join(", ")} may run an agent before 0.4.0`
        return [warn(found, "upgrade and start the agents of all nodes")]
      })
    },
  },
  {
    id: "alert-receivers",
    why: "Only a witness with a receiver can report that all nodes are down.",
    find: async ({ node, receivers }) => {
      const unwatched = node && unwatchedNode(node.config)
      if (unwatched !== undefined) return [warn(unwatched.text, unwatched.fix)]
      const count = node?.config.witness && (await receivers?.(node.config))
      // Not every node has a credential, and `cluster-faults` reports an unreachable witness.
      if (count?.kind !== "ok") return []
      return count.value === 0
        ? [warn("the witness has no alert receivers", addReceiver)]
        : [pass(`${count.value} at the witness`)]
    },
  },
]
