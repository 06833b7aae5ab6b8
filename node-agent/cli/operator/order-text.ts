/**
 * What a command prints when the cluster has accepted its order. The agent's own answer keeps its released
 * form, because it is in `--json` and in histories, and older programs parse it.
 */
import { recordedCommand, remarksOfAcceptance } from "../../../protocol/released-texts.ts"
import type { OperatorCommand } from "../../core/step/events.ts"

/** `target` is the command's node or site, as the operator typed it. Other answers stay as they are. */
export function orderText(command: OperatorCommand, target: string, answer: string): string {
  const remarks = remarksOfAcceptance(answer)
  const effect = effectOf(command, target, recordedCommand(answer).kind)
  if (remarks === undefined || effect === undefined) return answer
  return [`order accepted: ${effect}`, ...remarks].join("; ")
}

function effectOf(command: OperatorCommand, target: string, acceptedKind: string): string | undefined {
  switch (command.kind) {
    case "service-start":
      return `${command.service} will run as soon as a node can run it`
    case "service-stop":
      return `${command.service} will stop, and stay stopped until you start it`
    case "service-automatic":
      return `${command.service} is in automatic mode, in which the cluster starts it and fails it over`
    case "service-manual":
      return `${command.service} is in manual mode, in which only an operator starts it`
    case "service-cleanup":
      return `the failures of ${command.service} are cleared`
    case "service-move": {
      const changesSite = acceptedKind === "ticket-move"
      const move = `${command.service} will ${changesSite ? "move with its ticket to" : "run on"} ${target}`
      if (command.once) return move
      return `${move}, and will fail back to ${target} after a failover within the site (use --once to avoid that)`
    }
    case "service-accept-loss":
      return command.create
        ? `${command.service} will start with new data on ${target}`
        : `${command.service} will continue with the data of ${target}`
    case "ticket-move":
      return `ticket ${command.ticket} and its services will move to site ${target}`
    case "node-standby":
      return `${target} is in standby, so its services will leave it`
    case "node-online":
      return `${target} may run services again`
    case "maintenance-on":
      return `maintenance is on, so the cluster does not start, stop or fail over ${command.service ?? "services"}`
    case "maintenance-off":
      return `end of maintenance${command.service === undefined ? "" : ` for ${command.service}`}`
    case "fence-confirm":
      return `the cluster treats ${target} as fenced, so other nodes may take over its services`
    default:
      return undefined
  }
}
