/** Lets nodes on machines page directly. */
import { copyFileSync } from "node:fs"
import { join } from "node:path"
import { Child } from "../cluster/child.ts"
import type { Cluster } from "../cluster/cluster.ts"

/**
 * Gives each node the witness's rules, and a path to the cluster's webhook. The path does not use the node's cable, so
 * no fault of the network cuts it. Call this before the agents start. Returns the relay that runs outside the machines.
 */
export function giveNodesTheReceiver({ agents, layout }: Cluster): Child {
  const { alertsFile, directory, receiverPort } = layout
  const socket = join(directory, "receiver.relay")
  const listening = `TCP-LISTEN:${receiverPort},bind=127.0.0.1,fork,reuseaddr`
  for (const agent of agents) {
    copyFileSync(alertsFile, agent.alertsFile)
    agent.machine.startOnNetwork("receiver-relay", ["socat", listening, `UNIX-CONNECT:${socket}`])
  }
  return new Child({
    name: "receiver-relay",
    program: ["socat", `UNIX-LISTEN:${socket},fork`, `TCP:127.0.0.1:${receiverPort}`],
    logFile: join(directory, "receiver-relay.log"),
  })
}
