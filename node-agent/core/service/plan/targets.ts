/**
 * Whether the target of an operator's command can take the work (SPEC O7). A ticket never moves to a site
 * that cannot use it, because its services would stop needlessly. A preference for an offline node is
 * legitimate, so the answer only names the obstacle.
 */

import { dependentsOf } from "../../../../protocol/configuration/stop-times.ts"
import { siteLayout, standingIn } from "../../../../protocol/configuration/votes.ts"
import type { Instant, NodeId, ServiceName, SiteId, Ticket } from "../../../../protocol/units.ts"
import { isInMaintenance } from "../../replicated/apply.ts"
import type { OperatorCommand } from "../../step/events.ts"
import { nameOf } from "../../step/step.ts"
import { abilityAt, isWithoutTicket, siteOf } from "../../ticket/in-sync-sites.ts"
import { takeoverAt } from "../../ticket/reports/standby-reports.ts"
import {
  candidacyOf,
  obstacleOf,
  obstaclesHere,
  targetOf,
  withExpectedObstacles,
} from "../coordinator/candidates.ts"
import { excludedText, reasonClause } from "../coordinator/reasons.ts"
import type { ServiceState } from "../state.ts"
import { hypothesisOf } from "./hypothesis.ts"
import { strandedBy } from "./plan.ts"

/** Why the site could not run the services of the ticket, as far as its heartbeats say. */
export function obstacleAtSite(node: ServiceState, ticket: Ticket, to: SiteId): string | undefined {
  const { config, self, sites } = node
  if (to === self.site) return undefined
  const site = sites.get(to)
  if (site?.heard === undefined || site.silent) return `site ${to} is unreachable`
  if (standingIn(siteLayout(config, to), site.members).kind === "minority") return `site ${to} has no quorum`
  const unable = config.services.find(
    (each) =>
      each.ticket === ticket && each.otherSites !== undefined && abilityAt(node, each, to)?.able.length === 0,
  )
  if (unable !== undefined) return `no node of site ${to} is able to run ${unable.name}`
  const lost = lostByMove(node, ticket, to)
  if (lost !== undefined) return lost
  const { stranded, others } = servicesAtSite(node, ticket, to)
  if (stranded.length === 0 || others.length > 0) return undefined
  return `no node of site ${to} that may run ${stranded.join(", ")} is up`
}

/**
 * A running service that the other site is unable to run. One that is down here has nothing to lose, so a
 * precheck that is wrong does not keep it down.
 */
function lostByMove(node: ServiceState, ticket: Ticket, to: SiteId): string | undefined {
  const all = notTakenOver(node, ticket, to)
  // If no other service is the cause, the missing prerequisite is a clone or has another ticket.
  const fatal = all.every(({ cause }) => cause === "prerequisite") ? "prerequisite" : "unable"
  const lost = all.find(({ cause }) => cause === fatal)
  return lost && `no node of site ${to} is able to run ${lost.name}: ${lost.reason}`
}

/** The ticket's running services that the other site reports it would not start. */
function notTakenOver(node: ServiceState, ticket: Ticket, to: SiteId) {
  return node.config.services.flatMap((service) => {
    const { assignment } = node.ordered.services.find((each) => each.service === service.name) ?? {}
    const phase = assignment && node.view?.phases.get(assignment.owner)?.get(service.name)?.phase
    if (service.ticket !== ticket || phase !== "running") return []
    const takeover = takeoverAt(node, service, to)
    return takeover.readiness === "not-ready" ? [{ name: service.name, ...takeover }] : []
  })
}

/** The ticket's services that may run at another site. Those that are stranded have no node up there. */
function servicesAtSite(node: ServiceState, ticket: Ticket, to: SiteId) {
  const up = node.sites.get(to)?.members ?? []
  const there = node.config.services.flatMap(({ name, ticket: of, nodes }) => {
    const able = nodes.filter((id) => siteOf(node, id) === to)
    return of === ticket && able.length > 0 ? [{ name, isStranded: !able.some((id) => up.includes(id)) }] : []
  })
  const namesOf = (isStranded: boolean) =>
    there.flatMap((each) => (each.isStranded === isStranded ? [each.name] : []))
  return { stranded: namesOf(true), others: namesOf(false) }
}

/** Why the service would not move to this node of the site now. Undefined if it would, or is there. */
export function obstacleOnNode(
  node: ServiceState,
  name: ServiceName,
  to: NodeId,
  now: Instant,
): string | undefined {
  const candidacy = candidacyOf(node, name, now)
  if (candidacy === undefined || candidacy.record.assignment?.owner === to) return undefined
  const obstacle = obstacleOf(node, { ...candidacy, view: withExpectedObstacles(candidacy.view) }, to)
  // A replica's data is judged only once the ticket is here (SPEC O9.5).
  const isEarly = obstacle?.code === "awaiting-sites" || obstacle?.code === "position-unknown"
  if (isEarly && isWithoutTicket(node, candidacy.service)) return undefined
  return obstacle && excludedText([{ node: nameOf(node, to), ...obstacle }])
}

/** Consequences of the command that the operator should know about. Empty if there are none. */
export function consequencesOf(
  node: ServiceState,
  command: OperatorCommand,
  now: Instant,
): readonly string[] {
  if (command.kind === "service-stop") return stoppedWith(node, command.service)
  if (command.kind === "service-move") {
    const obstacle = obstacleOnNode(node, command.service, command.to, now)
    if (obstacle === undefined)
      return [...stoppedWith(node, command.service, command.to), ...outagesAfter(node, command, now)]
    if (isInMaintenance(node.ordered, command.service)) return []
    return [`${obstacle}, so ${command.service} moves there once that is resolved`]
  }
  if (command.kind === "ticket-move") {
    if (command.to === node.self.site) return [`site ${command.to} already holds the ticket`]
    const { stranded } = servicesAtSite(node, command.ticket, command.to)
    const names = stranded.join(", ")
    const waiting = names === "" ? [] : [`${names} will wait there, because no node that may run it is up`]
    const idle = notTakenOver(node, command.ticket, command.to)
      .filter(({ name, cause }) => !stranded.includes(name) && cause !== "no-fencing")
      .map(({ name, reason }) => `${name} will not start there: ${reason}`)
    return [...waiting, ...idle]
  }
  if (command.kind === "node-standby") return outagesAfter(node, command, now)
  if (command.kind === "service-start") {
    const candidacy = candidacyOf(node, command.service, now)
    if (candidacy === undefined || candidacy.record.assignment !== undefined) return []
    if (targetOf(node, candidacy) !== undefined) return []
    const excluded = obstaclesHere(node, candidacy)
    // A node that is still probing or stopping the service will be able to run it in a moment.
    const isBusy = ({ node: name, code }: (typeof excluded)[number]) =>
      code === "stop-unconfirmed" &&
      [...candidacy.view.phases].every(
        ([id, phases]) => nameOf(node, id) !== name || phases.get(command.service)?.phase !== "failed",
      )
    const obstacles = excluded.some(isBusy) ? "" : excludedText(excluded)
    return obstacles === ""
      ? []
      : [`no node of this site is able to run ${command.service} now: ${obstacles}`]
  }
  return []
}

/** The dependents that stop before the service stops, or moves to that node (SPEC S38.2). */
function stoppedWith({ config, ordered }: ServiceState, name: ServiceName, to?: NodeId): readonly string[] {
  if (isInMaintenance(ordered, name)) return []
  const dependents = dependentsOf(config.services, name)
  return ordered.services
    .filter(
      ({ service, assignment }) => dependents.includes(service) && assignment && assignment.owner !== to,
    )
    .map(({ service }) =>
      isInMaintenance(ordered, service)
        ? `${name} keeps running while ${service}, which needs it, is in maintenance`
        : `${service} stops first, because it needs ${name}`,
    )
}

function outagesAfter(node: ServiceState, command: OperatorCommand, now: Instant): readonly string[] {
  const stranded = node.view === undefined ? [] : [...strandedBy(hypothesisOf(node, node.view, now), command)]
  return stranded.map(([name, reason]) => `${name} stops, because ${reasonClause(reason)}`)
}
