/** What an operator has to know, and agree to, before a node gets a watchdog. */

import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { takeoverBounds } from "../../../protocol/proof-sheet/failover.ts"
import { print } from "../../host/output.ts"
import { duration } from "../../status/verdict/words.ts"
import { onTerminal } from "../interruption.ts"
import { confirmed } from "./action.ts"

/** An explanation, and the risk in one sentence. */
export type Risk = readonly [explanation: string, risk: string]

export function watchdogRisk(next: ClusterConfig, service: ServiceConfig): Risk {
  const seconds = Math.min(...next.nodes.map(({ watchdog }) => watchdog?.timeout ?? Infinity)) / 1000
  const { node } = takeoverBounds(next, service)
  const armed = next.nodes.filter(({ watchdog }) => watchdog !== undefined && watchdog.onDemand !== true)
  return [
    `A watchdog fences ${service.name}. The node that runs it is reset if its agent is killed or hangs, or if it ` +
      `fails to stop the service, or loses quorum and cannot stop it within ${seconds} s. The agent loads softdog on a node without a device.` +
      (armed.length === 0
        ? ""
        : ` On ${armed.map(({ name }) => name).join(", ")} the watchdog also runs while the node is idle.`) +
      (node === undefined ? "" : ` After a node fails, the failover takes up to ${duration(node)}.`),
    "a node can be reset without a shutdown",
  ]
}

export async function accept([explanation, risk]: Risk, yes: boolean): Promise<void> {
  print(explanation)
  if (!yes) await confirmed(risk)
}

/** With "no", the gate is enough. */
export function sharedDataQuestion(subject: string): string {
  return `Does ${subject} write to anything that another node also uses, such as a shared disk, NFS or a remote database?`
}

/** There is no default, because a wrong "no" can cost data. */
export function askYesOrNo(question: string): Promise<boolean> {
  return onTerminal(async (ask) => {
    for (;;) {
      const answer = await ask(`${question} [y/n] `)
      if (/^(y|yes|n|no)$/i.test(answer)) return /^y/i.test(answer)
    }
  })
}
