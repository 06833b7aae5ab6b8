/** The models of all sites together: which site gets each ticket, and what it then runs. Pure. */

import type { ClusterConfig, NodeConfig, TicketConfig } from "../../../protocol/configuration/cluster.ts"
import { viewStanding, winsTicket } from "../../../protocol/configuration/votes.ts"
import { type ServiceName, type SiteId, siteId, type Ticket, ticketName } from "../../../protocol/units.ts"
import type { Reason } from "../../core/service/coordinator/reasons.ts"
import { type Hypothesis, type SiteChange, withChange } from "../../core/service/plan/hypothesis.ts"
import { planOf, reasonWithout } from "../../core/service/plan/plan.ts"
import { takeoverBy } from "../../core/service/plan/standby-site.ts"
import { nameOf } from "../../core/step/step.ts"
import { firstClaimant } from "../../core/ticket/reports/standby-reports.ts"
import type { TicketStatus } from "../../core/ticket/reports/status.ts"
import { takesTicketAlong } from "../forecast/failovers.ts"
import type { NodeStatus } from "../report/status.ts"
import { factsIn, type SiteFacts, siteModel } from "./site-model.ts"

export interface ClusterModel {
  readonly config: ClusterConfig
  readonly sites: ReadonlyMap<SiteId, Hypothesis>
  readonly holders: ReadonlyMap<Ticket, SiteId>
  /** The services that run nowhere, or where clients cannot reach them. */
  readonly outages: ReadonlyMap<ServiceName, Reason>
}

/** What one node knows. Other sites tell it only their members, and what they would take over. */
export interface ClusterFacts extends SiteFacts {
  readonly site?: string
  readonly sites?: NodeStatus["sites"]
  readonly tickets?: readonly Pick<TicketStatus, "ticket" | "holder">[]
}

export function clusterFactsIn(status: NodeStatus): ClusterFacts {
  return { ...factsIn(status), site: status.node.site, sites: status.sites, tickets: status.rights.mandates }
}

/** Without facts, all nodes are healthy and have started together. */
export function clusterModel(config: ClusterConfig, facts: ClusterFacts = {}): ClusterModel {
  const reportedBy = (site: SiteId): SiteFacts => {
    const { takeover = [] } = facts.sites?.find(({ name }) => name === site) ?? {}
    return { down: facts.down ?? [], unready: takeover.filter(({ readiness }) => readiness === "not-ready") }
  }
  const sites = config.sites.map(
    ({ name }) => [name, siteModel(config, name, name === facts.site ? facts : reportedBy(name))] as const,
  )
  const holders = (facts.tickets ?? []).flatMap(({ ticket, holder }) =>
    holder === undefined ? [] : [[ticketName(ticket), siteId(holder)] as const],
  )
  const started = afterLoss(
    { config, sites: new Map(sites), holders: new Map(holders), outages: new Map() },
    [],
  )
  return { ...started, sites: new Map([...started.sites].map(([site, model]) => [site, unattended(model)])) }
}

/** An operator has started each service in manual mode at one site, and at no other. */
function unattended(model: Hypothesis): Hypothesis {
  return model.node.ordered.services
    .filter(({ mode, assignment }) => mode === "manual" && assignment === undefined)
    .map(({ service }): SiteChange => ({ kind: "command", command: { kind: "service-stop", service } }))
    .reduce(withChange, model)
}

/** The witness is taken as reachable. */
export function afterLoss(before: ClusterModel, lost: readonly NodeConfig[]): ClusterModel {
  const { config } = before
  const loss = { kind: "lose", nodes: lost.map(({ id }) => id) } as const
  const sites = new Map([...before.sites].map(([site, model]) => [site, withChange(model, loss)]))
  for (const [site, { node }] of sites)
    if (viewStanding(config, site, node.view.members).kind === "minority") sites.delete(site)
  const holders = new Map<Ticket, SiteId>()
  for (const ticket of config.tickets) {
    const holder = holderOf({ ...before, sites }, ticket)
    if (holder !== undefined) holders.set(ticket.name, holder)
  }
  const outages = new Map<ServiceName, Reason>()
  for (const { name, ticket } of config.services)
    if (!holders.has(ticket)) outages.set(name, { code: "no-quorum" })
  for (const [site, model] of sites) {
    const tickets = [...holders.keys()].filter((ticket) => holders.get(ticket) === site)
    if (tickets.length === 0) continue
    const { outcomes, after } = planOf(model, [{ kind: "gain-tickets", tickets }])
    sites.set(site, after)
    for (const { name, ticket } of config.services) {
      const outcome = outcomes.get(name)
      if (outcome?.kind === "starts" && outcome.unreachable && tickets.includes(ticket))
        outages.set(name, {
          code: "no-successor",
          excluded: [{ node: nameOf(after.node, outcome.node), code: "unreachable" }],
        })
      if (outcome?.kind === "stays-down" && tickets.includes(ticket))
        outages.set(
          name,
          reasonWithout(
            outcome.reason,
            lost.map((each) => each.name),
          ),
        )
    }
  }
  return { config, sites, holders, outages }
}

function holderOf({ config, sites, holders }: ClusterModel, ticket: TicketConfig): SiteId | undefined {
  const voters = ticket.sites.filter((site) => sites.has(site))
  if (!winsTicket(config, ticket.name, voters, true)) return undefined
  const services = config.services.filter((each) => each.ticket === ticket.name)
  const holder = voters.find((site) => site === holders.get(ticket.name))
  if (holder !== undefined && !services.some((each) => takesTicketAlong(config, each))) return holder
  return firstClaimant(holder === undefined ? voters : [holder, ...voters], (site) => {
    const model = sites.get(site)
    const plan = model && planOf(model, [{ kind: "gain-tickets", tickets: [ticket.name] }])
    return services.map(({ name }) => takeoverBy(plan?.outcomes.get(name), site))
  })
}
