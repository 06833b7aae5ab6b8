/** A copy of a site's state on which decisions can be tried, and the changes to it. Pure. */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import {
  epoch,
  type Instant,
  incarnation,
  type NodeId,
  type ServiceName,
  type Ticket,
} from "../../../../protocol/units.ts"
import type { View } from "../../quorum/state.ts"
import { applyOrdered, withCommand } from "../../replicated/apply.ts"
import type { Message, ReportedPhase } from "../../replicated/messages.ts"
import type { Assignment, Phase } from "../../replicated/state.ts"
import type { OperatorCommand } from "../../step/events.ts"
import { withEntry } from "../../step/step.ts"
import { holdsTicket } from "../../ticket/votes.ts"
import { type Assumptions, withExpectedObstacles } from "../coordinator/candidates.ts"
import { replicaObstacle } from "../replicas/candidates.ts"
import { currentAssignment } from "../replicas/sets.ts"
import type { ServiceState } from "../state.ts"

export interface Hypothesis extends Assumptions {
  readonly node: ServiceState & { readonly view: View }
  readonly now: Instant
}

export type SiteChange =
  /** `fence` is for nodes whose primary is already failing, so that the replicas' reports say little. */
  | { readonly kind: "lose" | "fence"; readonly nodes: readonly NodeId[] }
  | { readonly kind: "command"; readonly command: OperatorCommand }
  | { readonly kind: "gain-tickets"; readonly tickets: readonly Ticket[] }

/** Replicas are judged by their present reports, and only at the site that holds their ticket. */
export function hypothesisOf(real: ServiceState, view: View, now: Instant): Hypothesis {
  const replicated = real.config.services.filter(({ replicas }) => replicas === true)
  const services = real.config.services.map(({ replicas: _, ...plain }) => plain)
  const config = replicated.length === 0 ? real.config : { ...real.config, services }
  const dataObstacle: Hypothesis["dataObstacle"] = (name, member) => {
    const service = replicated.find((each) => each.name === name)
    const record = service && real.ordered.services.find((each) => each.service === name)
    const ticket = service && real.tickets.get(service.ticket)
    if (!record || !ticket || !holdsTicket(real, ticket, now)) return undefined
    return replicaObstacle(real, { service, record, view }, member)
  }
  return { node: { ...real, config, view: withExpectedObstacles(view) }, now, dataObstacle }
}

export function withChange(before: Hypothesis, change: SiteChange): Hypothesis {
  const { node } = before
  const { config, ordered, view } = node
  if (change.kind === "command")
    return { ...before, node: { ...node, ordered: withCommand(ordered, change.command) } }
  if (change.kind === "gain-tickets") {
    const tickets = config.tickets.map((each) =>
      change.tickets.includes(each.name) ? { ...each, sites: [node.self.site] } : each,
    )
    const sites = new Map([...node.sites].map(([name, site]) => [name, { ...site, active: new Map() }]))
    const gained = { config: { ...config, tickets }, sites, ordered: { ...ordered, moves: [] } }
    return { ...before, node: { ...node, ...gained } }
  }
  const members = view.members.filter((id) => !change.nodes.includes(id))
  const left = <T>(all: ReadonlyMap<NodeId, T>) => new Map([...all].filter(([id]) => members.includes(id)))
  const smaller = { ...view, members, phases: left(view.phases), incarnations: left(view.incarnations) }
  const dataObstacle: Hypothesis["dataObstacle"] = (service, member) => {
    const obstacle = before.dataObstacle(service, member)
    return change.kind === "lose" || obstacle?.code === "not-in-sync" ? obstacle : undefined
  }
  return { ...before, dataObstacle, node: { ...node, view: smaller } }
}

/** Undefined unless the service is assigned to a member. */
export function assignmentIn({ node }: Hypothesis, name: ServiceName): Assignment | undefined {
  const record = node.ordered.services.find(({ service }) => service === name)
  return record && currentAssignment(record, node.view)
}

/** The service was assigned to the member, and has started. */
export function withStart(before: Hypothesis, { name, ticket }: ServiceConfig, owner: NodeId): Hypothesis {
  const { view, tickets, ordered } = before.node
  const epochs = { mandate: tickets.get(ticket)?.epoch ?? epoch(0), voice: ordered.voiceEpoch }
  const target = { node: owner, incarnation: view.incarnations.get(owner) ?? incarnation(0) }
  return delivered(before, owner, { kind: "assign", service: name, ...target, ...epochs }, "running")
}

export function withStop(before: Hypothesis, service: ServiceName, { owner, epoch }: Assignment): Hypothesis {
  const report = { kind: "phase", service, phase: "stopped", epoch, failed: false, reason: "" } as const
  return delivered(before, owner, report, "stopped")
}

function delivered(
  before: Hypothesis,
  origin: NodeId,
  message: Message & { readonly service: ServiceName },
  phase: Phase,
): Hypothesis {
  const { node } = before
  const ordered = applyOrdered(node.ordered, message, {
    ...node.ordered.number,
    origin,
    site: node.self.site,
  })
  const own = node.view.phases.get(origin) ?? new Map<ServiceName, ReportedPhase>()
  const reported = { epoch: undefined, reason: "", ...own.get(message.service), phase }
  const phases = withEntry(node.view.phases, origin, withEntry(own, message.service, reported))
  return { ...before, node: { ...node, ordered, view: { ...node.view, phases } } }
}
