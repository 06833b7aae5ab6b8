/** A node that learns of its removal afterwards (SPEC LC30), and the end of a cluster's last node (LC31). */

import { hasQuorum } from "./quorum/rights.ts"
import { leave } from "./service/departure.ts"
import type { ServiceStep } from "./service/state.ts"
import { stopWatchdog } from "./service/watchdog.ts"
import { type CommandResult, refused } from "./step/effects.ts"
import type { NodeEvent } from "./step/events.ts"
import { report } from "./step/notices.ts"

export function onRemovedNodeHeard(
  step: ServiceStep,
  event: NodeEvent & { kind: "removed-node-heard" },
): void {
  const detail = `${event.address} has the ring key, and calls as the former node with id ${event.node}`
  report(step, "removed-node-returned", step.node.self.name, detail)
}

/** Nothing is stored, so the node is told again after each start. */
export function onRemovalNotified(step: ServiceStep, event: NodeEvent & { kind: "removal-notified" }): void {
  const { config, self, leaving } = step.node
  if (event.version <= config.version || event.publicKey === self.publicKey || leaving !== "no") return
  const detail = `version ${event.version} no longer has this node, so its agent exits. Uninstall Quorumbeat here`
  report(step, "node-removed", self.name, detail)
  leave(step)
}

/** `quorumbeat node remove --keep-services`. */
export function endCluster(step: ServiceStep, request: number): void {
  const refusal = refusalOfEnd(step)
  const result = refusal ?? { kind: "done", message: "the agent exits, and leaves the services running" }
  step.effects.push({ kind: "answer-operator", request, result })
  if (refusal !== undefined) return
  stopWatchdog(step)
  step.effects.push({ kind: "exit", reason: "an operator has ended the cluster", keepsServices: true })
}

function refusalOfEnd({ node, now }: ServiceStep): CommandResult | undefined {
  const { config, configuration, activations, leaving } = node
  if (config.nodes.length > 1)
    return refused("still-here", "the cluster has other nodes, which would start the services a second time")
  if (!hasQuorum(node, now)) return refused("no-quorum", "this node has no quorum")
  if (configuration.prepared !== undefined || configuration.adopting !== undefined || leaving !== "no")
    return refused("under-way", "a configuration change or a shutdown is in progress")
  const busy = [...activations.values()].find(({ phase }) => phase !== "running" && phase !== "stopped")
  return busy && refused("busy", `service ${busy.service} is ${busy.phase}: see quorumbeat status`)
}
