/** How a change of the configuration changes the answer to "would the next failure be survived?". */
import type { ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { type Survival, survivalOf } from "../../../../protocol/proof-sheet/survival.ts"
import { duration } from "../../status/words.ts"
import { type NodeFindings, unableNodes } from "./preflight.ts"

export interface FailureOutlook {
  /** Services that end up without automatic failover. These lines come before all other output. */
  readonly losses: readonly string[]
  /** One line for each service and kind of failure whose answer changes. */
  readonly changes: readonly string[]
}

export function outlookOf(
  active: ClusterConfig,
  next: ClusterConfig,
  findings: readonly NodeFindings[],
): FailureOutlook {
  const losses: string[] = []
  const changes: string[] = []
  for (const service of next.services) {
    const old = active.services.find(({ name }) => name === service.name)
    const before = old && survivalOf(active, old)
    const after = survivalOf(next, withoutUnable(service, findings))
    const unchecked = findings
      .filter(({ answer, checklist }) => answer.kind === "error" && checklist.services.includes(service.name))
      .map(({ node }) => node.name)
    for (const lost of ["node", "site"] as const) {
      const [was, is] = [before?.[lost], after[lost]]
      const [from, to] = [was && wordsFor(was, []), is ? wordsFor(is, unchecked) : "NOT SURVIVED"]
      if (from === to || (was === undefined && is === undefined)) continue
      changes.push(
        `next failure: ${service.name}, loss of a ${lost}: ${from === undefined ? "" : `${from} -> `}${to}`,
      )
      if (is?.kind === "survived" || (lost === "site" && after.node.kind === "not-survived")) continue
      const failover = `automatic failover${lost === "site" ? " to another site" : ""}`
      const reason = is?.reason ?? "its ticket has one site"
      if (was?.kind === "survived")
        losses.push(`warning: this change loses the ${failover} of ${service.name}: ${reason}`)
      else if (old === undefined) losses.push(`warning: ${service.name} will have no ${failover}: ${reason}`)
    }
  }
  return { losses, changes }
}

function withoutUnable(service: ServiceConfig, findings: readonly NodeFindings[]): ServiceConfig {
  const unable = unableNodes(findings, [service.name, ...(service.onlyWith ?? [])]).map(({ id }) => id)
  return { ...service, nodes: service.nodes.filter((id) => !unable.includes(id)) }
}

function wordsFor(survival: Survival, unchecked: readonly string[]): string {
  if (survival.kind === "not-survived") return "NOT SURVIVED"
  if (unchecked.length > 0) return `unknown, because ${unchecked.join(", ")} could not be checked`
  return `survived within ${duration(survival.within)}`
}
