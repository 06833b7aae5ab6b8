/** An operator's command in words, for the history. */
import { configChange } from "../../../protocol/configuration/change/change.ts"
import { changeLines } from "../../../protocol/configuration/change/texts.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../../protocol/units.ts"
import type { OperatorCommand } from "../../core/step/events.ts"
import { readDocument } from "../../host/files/configuration-document.ts"
import { kinds } from "../../resources/kinds.ts"

/** Undefined for commands that change nothing. */
export function commandWords(command: OperatorCommand, config: ClusterConfig): string | undefined {
  const { nodes } = config
  const nameOf = (id: NodeId): string => nodes.find((node) => node.id === id)?.name ?? String(id)
  switch (command.kind) {
    case "ping":
    case "ask":
      return undefined
    case "configure":
      return configureWords(config, readDocument(command.document)?.config)
    case "key-rotate":
    case "witness-accept":
    case "witness-reclaim":
    case "machine-adopt":
    case "cluster-end":
      return command.kind
    case "quorum-force":
      return command.isTrial === true
        ? undefined
        : `${command.kind} ${command.off.map(nameOf).join(",")}${command.isWitnessOff ? ",@witness" : ""}`
    case "watchdog-test":
      return command.isTrial === true ? undefined : command.kind
    case "ticket-move":
      return `${command.kind} ${command.ticket} ${command.to}`
    case "service-move":
      return `${command.kind} ${command.service} ${nameOf(command.to)}`
    case "service-accept-loss":
      if (command.ifComplete === true) return `service-remove ${command.service}`
      return `${command.kind} ${command.service} ${nameOf(command.node)}`
    case "key-leave-out":
    case "fence-confirm":
    case "node-standby":
    case "node-online":
      return `${command.kind} ${nameOf(command.node)}`
    case "maintenance-on":
    case "maintenance-off":
      return `${command.kind} ${command.service ?? (command.isLocal || config.sites.length === 1 ? "the site" : "the cluster")}`
    default:
      return `${command.kind} ${command.service}`
  }
}

const changesNamedMax = 6

/** The lines of `config apply`, which show no secrets. */
function configureWords(from: ClusterConfig, to: ClusterConfig | undefined): string {
  const lines = to === undefined ? [] : changeLines(from, to, configChange(from, to, kinds))
  if (lines.length === 0) return "configure"
  const rest = lines.length - changesNamedMax
  return `configure: ${[...lines.slice(0, changesNamedMax), ...(rest > 0 ? [`${rest} more`] : [])].join("; ")}`
}
