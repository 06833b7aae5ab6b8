/** What operators and other programs do to a node's nftables rules. */

import { writeFileSync } from "node:fs"
import type { Machine } from "../../support/machines/machine.ts"
import { database } from "../services/database.ts"
import { nginx } from "../services/nginx.ts"
import { gatedPort } from "../services/port.ts"
import type { Step } from "../step.ts"
import { atNode } from "./target.ts"

/** As in a large block list. The kernel lets no other transaction run while it loads them. */
const manyRules = 30_000

export const firewallFaults: readonly Step[] = [
  atNode("firewall-flush", 1, ({ name, machine }) => ({
    text: `the firewall of ${name} is flushed`,
    run: () => machine.run("nft", "flush", "ruleset"),
  })),
  atNode("firewall-reload", 1, ({ name, machine }) => ({
    text: `the firewall of ${name} is saved and reloaded`,
    // The kernel rejects the file if it names a table that a running agent owns.
    run: () => load(machine, `flush ruleset\n${machine.run("nft", "list", "ruleset")}`),
  })),
  {
    ...atNode("kill-and-flush", 1, (agent) => ({
      text: `the agent of ${agent.name} is killed and stays down, and the firewall is flushed`,
      async run() {
        await agent.kill()
        agent.afterStop()
        agent.machine.run("nft", "flush", "ruleset")
      },
    })),
    // Their ports stay open until the agent is back (SPEC GB4).
    fits: ({ services }) => ![gatedPort, nginx, database].some((each) => services.includes(each)),
  },
  atNode("firewall-load", 1, ({ name, machine }) => ({
    text: `another program loads ${manyRules} firewall rules on ${name}`,
    async run() {
      const rules = Array.from(
        { length: manyRules },
        (_, at) => `ip saddr 198.18.${at >> 8}.${at & 255} drop`,
      )
      await load(machine, `table inet blocklist {\nchain hosts {\n${rules.join("\n")}\n}\n}\n`)
      // Fails if the load did.
      machine.run("nft", "delete table inet blocklist")
    },
  })),
]

async function load(machine: Machine, rules: string): Promise<void> {
  const file = machine.folder("nftables.conf")
  writeFileSync(file, rules)
  await machine.startOnNetwork("nft", ["nft", "-f", file]).ended
}
