import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { NodeId, ServiceName } from "../../../../protocol/units.ts"
import { runsPrechecks } from "../../../../protocol/version.ts"
import { versionWith } from "../../link/session.ts"
import { failuresOn } from "../../replicated/apply.ts"
import { isOfMinorResource } from "../../step/obstacle.ts"
import { nameOf } from "../../step/step.ts"
import { flawText } from "../checks/status.ts"
import type { ServiceState } from "../state.ts"

export function doubtAbout(node: ServiceState, { name }: ServiceConfig, id: NodeId): string | undefined {
  const { expected } = node.view?.phases.get(id)?.get(name) ?? {}
  if (expected !== undefined && isOfMinorResource(expected))
    return `${nameOf(node, id)} may have to run ${name} without ${expected.detail} (once repaired, run quorumbeat service cleanup ${name})`
  if (expected !== undefined) return `${nameOf(node, id)} may be unable to run ${name}: ${expected.detail}`
  const flaw = flawText(node, name, id)
  if (flaw !== undefined) return flaw
  const record = node.ordered.services.find(({ service }) => service === name)
  if (record !== undefined && failuresOn(record, id) > 0) return mayFailAgain(name, nameOf(node, id))
  const version = id === node.self.id ? runsPrechecks : (versionWith(node.sessions, id) ?? runsPrechecks)
  return version < runsPrechecks
    ? `${nameOf(node, id)} has an older agent, which does not check whether it could run ${name}`
    : undefined
}

export function mayFailAgain(name: ServiceName, nodes: string): string {
  return `${name} has failed on ${nodes} and may fail again (once repaired, run there: quorumbeat service cleanup ${name})`
}
