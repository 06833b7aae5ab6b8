/** How a change of the configuration changes the answer to "would the next failure be survived?". */

import { isSameData } from "../../../../protocol/canonical.ts"
import { configChange } from "../../../../protocol/configuration/change/change.ts"
import type { ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { Line } from "../../../host/output.ts"
import { kinds } from "../../../resources/kinds.ts"
import { type ClusterFacts, clusterModel } from "../../../status/preview/cluster-model.ts"
import { type Survival, strandingsIn, strandingText, survivalOf } from "../../../status/preview/survival.ts"
import { duration } from "../../../status/verdict/words.ts"
import { type NodeFindings, unableNodes } from "./preflight.ts"

export interface FailoverChanges {
  /** Services that end up without automatic failover. These lines come before all other output. */
  readonly losses: readonly Line[]
  /** One line for each service and kind of failure whose answer changes. */
  readonly changes: readonly string[]
}

/** The services that no node could run after the change, because of what the nodes have found. */
export function unrunnable(next: ClusterConfig, findings: readonly NodeFindings[]): readonly string[] {
  const { outages } = clusterModel(next)
  return [...clusterModel(withoutUnable(next, findings)).outages.keys()].filter((name) => !outages.has(name))
}

export function failoverChanges(
  active: ClusterConfig,
  next: ClusterConfig,
  findings: readonly NodeFindings[],
  facts: ClusterFacts = {},
): FailoverChanges {
  const losses: Line[] = []
  const changes: string[] = []
  const able = withoutUnable(next, findings)
  const whyBefore = outagesNow(active, facts)
  const whyAfter = outagesNow(able, stillTrue(facts, active, next))
  for (const service of able.services) {
    const old = active.services.find(({ name }) => name === service.name)
    const before = old && survivalOf(active, old)

    const after = survivalOf(able, service)
    const doubt = doubtAbout(service, findings)
    for (const lost of ["node", "site"] as const) {
      const was = before?.[lost]
      const is = after[lost]
      const from = was && wordsFor(was, undefined)
      const to = is ? wordsFor(is, doubt) : "NOT SURVIVED"
      const subject = `next failure: ${service.name}, loss of a ${lost}`
      const isSame = from === to || (was === undefined && is === undefined)
      if (!isSame) changes.push(`${subject}: ${from === undefined ? "" : `${from} -> `}${to}`)
      const now = is?.kind === "survived" ? whyAfter(service, lost) : undefined
      if (now !== undefined) changes.push(`${subject}: NOT SURVIVED ${now}`)
      if (now !== undefined && old && was?.kind === "survived" && !whyBefore(old, lost))
        losses.push({ warning: `after this change, ${service.name} has no automatic failover ${now}` })
      if (isSame) continue
      if (is?.kind === "survived" || (lost === "site" && after.node.kind === "not-survived")) continue
      const failover = `automatic failover${lost === "site" ? " to another site" : ""}`
      const reason = is?.reason ?? "its ticket has one site"
      if (was?.kind === "survived")
        losses.push({ warning: `this change loses the ${failover} of ${service.name}: ${reason}` })
      else if (old === undefined)
        losses.push({ warning: `${service.name} will have no ${failover}: ${reason}` })
    }
  }
  return { losses, changes }
}

/** Why a failure would stop a service in the cluster's present state. Undefined if it would not. */
function outagesNow(
  config: ClusterConfig,
  facts: ClusterFacts,
): (service: ServiceConfig, lost: "node" | "site") => string | undefined {
  const strandings = strandingsIn(clusterModel(config, facts))
  return ({ name, ticket }, lost) => {
    const stranding = strandings[lost].get(name)
    if (stranding === undefined || stranding.reason.code === "stopped-by-operator") return undefined
    const { reason } = stranding
    const isForAbsence =
      reason.code === "no-quorum" ||
      ("excluded" in reason && reason.excluded.every(({ code }) => code === "offline"))
    const sites = config.tickets.find((each) => each.name === ticket)?.sites ?? []
    const away = config.nodes.filter((each) => sites.includes(each.site) && facts.down?.includes(each.name))
    if (!isForAbsence || away.length === 0) return `at present: ${strandingText(stranding)}`
    const why = reason.code === "no-quorum" ? "quorum would be lost" : "no other node could run it"
    return `while ${away.map((each) => each.name).join(", ")} ${away.length === 1 ? "is" : "are"} down: ${why}`
  }
}

/** The change may be the repair of what the status reports about a service, clone or check. */
function stillTrue(facts: ClusterFacts, active: ClusterConfig, next: ClusterConfig): ClusterFacts {
  const { replacedServices } = configChange(active, next, kinds)
  const isKept = (name: string) => !replacedServices.some((each) => each === name)
  const isSame = (key: "clones" | "checks") => isSameData(active[key], next[key])
  return {
    ...facts,
    services: (facts.services ?? []).map((each) =>
      isKept(each.name) ? each : { ...each, unable: [], failures: [], replicas: [] },
    ),
    sites: (facts.sites ?? []).map((each) => ({
      ...each,
      takeover: (each.takeover ?? []).filter(({ service }) => isKept(service)),
    })),
    clones: isSame("clones") ? facts.clones : undefined,
    checks: isSame("checks") ? facts.checks : undefined,
  }
}

function withoutUnable(config: ClusterConfig, findings: readonly NodeFindings[]): ClusterConfig {
  const narrowed = <T extends Pick<ServiceConfig, "name" | "nodes">>(each: T): T => {
    const unable = unableNodes(findings, [each.name]).map(({ id }) => id)
    return { ...each, nodes: each.nodes.filter((id) => !unable.includes(id)) }
  }
  const clones = config.clones?.map(narrowed)
  return { ...config, services: config.services.map(narrowed), ...(clones && { clones }) }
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
