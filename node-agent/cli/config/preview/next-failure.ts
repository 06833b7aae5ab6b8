/** How a change of the configuration changes the answer to "would the next failure be survived?". */
import type { ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { ticketMajority, ticketVoters, viewStanding } from "../../../../protocol/configuration/votes.ts"
import { type Survival, survivalOf } from "../../../../protocol/proof-sheet/survival.ts"
import type { NodeStatus } from "../../../core/status.ts"
import { duration } from "../../status/words.ts"
import { type NodeFindings, unableNodes } from "./preflight.ts"

export interface FailureOutlook {
  /** Services that end up without automatic failover. These lines come before all other output. */
  readonly losses: readonly string[]
  /** One line for each service and kind of failure whose answer changes. */
  readonly changes: readonly string[]
}

/** The services that no node could run after the change. */
export function unrunnable(next: ClusterConfig, findings: readonly NodeFindings[]): readonly string[] {
  return next.services
    .filter((each) => withoutUnable(each, findings).nodes.length === 0)
    .map(({ name }) => name)
}

/** The names of the nodes that are not in a ring now. */
export function downNodes({ peers }: Pick<NodeStatus, "peers">): readonly string[] {
  return peers.filter(({ state }) => state !== "alive").map(({ name }) => name)
}

export function outlookOf(
  active: ClusterConfig,
  next: ClusterConfig,
  findings: readonly NodeFindings[],
  down: readonly string[] = [],
): FailureOutlook {
  const losses: string[] = []
  const changes: string[] = []
  for (const service of next.services) {
    const old = active.services.find(({ name }) => name === service.name)
    const before = old && survivalOf(active, old)
    const able = withoutUnable(service, findings)
    const after = survivalOf(next, able)
    const doubt = doubtAbout(service, findings)
    for (const lost of ["node", "site"] as const) {
      const [was, is] = [before?.[lost], after[lost]]
      const [from, to] = [was && wordsFor(was, undefined), is ? wordsFor(is, doubt) : "NOT SURVIVED"]
      const subject = `next failure: ${service.name}, loss of a ${lost}`
      const isSame = from === to || (was === undefined && is === undefined)
      if (!isSame) changes.push(`${subject}: ${from === undefined ? "" : `${from} -> `}${to}`)
      const now = is?.kind === "survived" ? whileDown(next, able, down, lost) : undefined
      if (now !== undefined) changes.push(`${subject}: NOT SURVIVED ${now}`)
      if (now !== undefined && old && was?.kind === "survived" && !whileDown(active, old, down, lost))
        losses.push(`warning: after this change, ${service.name} has no automatic failover ${now}`)
      if (isSame) continue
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

/** Why a failure that the configuration survives would stop the service now. Undefined if it would not. */
function whileDown(
  config: ClusterConfig,
  service: ServiceConfig,
  down: readonly string[],
  lost: "node" | "site",
): string | undefined {
  const sites = config.tickets.find(({ name }) => name === service.ticket)?.sites ?? []
  const nodes = config.nodes.filter(({ site }) => sites.includes(site))
  const away = nodes.filter(({ name }) => down.includes(name)).map(({ name }) => name)
  if (away.length === 0) return undefined
  const up = nodes.filter(({ name }) => !away.includes(name))
  const failures = Map.groupBy(up, ({ name, site }) => (lost === "node" ? name : site))
  const reasons = [[], ...failures.values()].map((failed: typeof up) => {
    const rest = up.filter((node) => !failed.includes(node))
    const ids = rest.map(({ id }) => id)
    const quorate = sites.filter((site) => viewStanding(config, site, ids).kind !== "minority")
    const votes = ticketVoters(config, service.ticket).filter(
      (voter) => voter.kind === "witness" || quorate.includes(voter.site),
    )
    if (votes.length < ticketMajority(config, service.ticket)) return "quorum would be lost"
    const canRun = rest.some(({ id, site }) => service.nodes.includes(id) && quorate.includes(site))
    return canRun ? undefined : "no other node could run it"
  })
  const reason = reasons.find((each) => each !== undefined)
  return reason && `while ${away.join(", ")} ${away.length === 1 ? "is" : "are"} down: ${reason}`
}

function withoutUnable(service: ServiceConfig, findings: readonly NodeFindings[]): ServiceConfig {
  const unable = unableNodes(findings, [service.name, ...(service.onlyWith ?? [])]).map(({ id }) => id)
  return { ...service, nodes: service.nodes.filter((id) => !unable.includes(id)) }
}

/** Why the checks do not show that the service and its fencing would work. */
function doubtAbout({ name, proof }: ServiceConfig, findings: readonly NodeFindings[]): string | undefined {
  const needsDevices = proof.kind === "operator"
  const unchecked = findings.filter(
    ({ answer, checklist: { services, watchdog, fences } }) =>
      answer.kind === "error" &&
      (services.includes(name) ||
        (watchdog && proof.kind === "watchdog") ||
        (needsDevices && fences.length > 0)),
  )
  const unfenced = findings.filter(
    ({ answer }) => needsDevices && answer.kind === "ok" && answer.value.some(({ isFencing }) => isFencing),
  )
  const namesOf = (all: readonly NodeFindings[]): string => all.map(({ node }) => node.name).join(", ")
  if (unfenced.length > 0) return `${namesOf(unfenced)} cannot use a fence device`
  return unchecked.length > 0 ? `${namesOf(unchecked)} could not be checked` : undefined
}

function wordsFor(survival: Survival, doubt: string | undefined): string {
  if (survival.kind === "not-survived") return "NOT SURVIVED"
  if (doubt !== undefined) return `unknown, because ${doubt}`
  return `survived within ${duration(survival.within)}`
}
