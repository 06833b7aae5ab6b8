/** Finds the commands that would stop a service while one of its minor resources fails to stop (SPEC MR7). */
import { dependentsOf } from "../../../../protocol/configuration/stop-times.ts"
import type { NodeId, ServiceName } from "../../../../protocol/units.ts"
import { isInStandby } from "../../replicated/apply.ts"
import type { OperatorCommand } from "../../step/events.ts"
import { nameOf } from "../../step/step.ts"
import { hasStuckResource } from "../coordinator/incomplete.ts"
import type { ServiceState } from "../state.ts"

/** Returns undefined if the command stops no such service. */
export function failingStop(node: ServiceState, command: OperatorCommand): string | undefined {
  for (const { service, assignment } of node.ordered.services) {
    if (node.view === undefined || assignment === undefined) continue
    const { owner } = assignment
    if (hasStuckResource(node.view, service, owner) && wouldStop(node, command, service, owner))
      return failingStopText(service, nameOf(node, owner))
  }
  return undefined
}

export function failingStopText(service: string, owner: string): string {
  return `a resource of ${service} fails to stop on ${owner}. Once ${service} is stopped, no node can start it until you end that resource's processes or repair its stop`
}

function wouldStop(
  { config, ordered, self }: ServiceState,
  command: OperatorCommand,
  service: ServiceName,
  owner: NodeId,
): boolean {
  const needs = (other: ServiceName): boolean => dependentsOf(config.services, other).includes(service)
  switch (command.kind) {
    case "node-standby":
      return command.node === owner && !isInStandby(ordered, owner)
    case "service-stop":
      return command.service === service || needs(command.service)
    case "service-move":
      // Placement holds back a move of the service itself.
      return command.to !== owner && needs(command.service)
    case "ticket-move":
      return (
        command.to !== self.site &&
        config.services.some(
          ({ name, ticket }) => ticket === command.ticket && (name === service || needs(name)),
        )
      )
    default:
      return false
  }
}
