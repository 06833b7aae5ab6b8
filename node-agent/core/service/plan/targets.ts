/**
 * Whether the target of an operator's command can take the work (SPEC O7). A ticket never moves to a site
 * that cannot use it, because its services would stop needlessly. A preference for an offline node is
 * legitimate, so the answer only names the obstacle.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { dependentsOf } from "../../../../protocol/configuration/stop-times.ts"
import { siteLayout, standingIn } from "../../../../protocol/configuration/votes.ts"
import type { Instant, NodeId, ServiceName, SiteId, Ticket } from "../../../../protocol/units.ts"
import { type NotReadyCause, staysDown } from "../../link/standby-report.ts"
import { failuresOn, isInMaintenance } from "../../replicated/apply.ts"
import type { OperatorCommand } from "../../step/events.ts"
import { nameOf } from "../../step/step.ts"
import { abilityAt, isWithoutTicket, newestSet, orderedMove, siteOf } from "../../ticket/in-sync-sites.ts"
import { takeoverAt, takeoversOfTicket } from "../../ticket/reports/standby-reports.ts"
import { distantCompanion } from "../clones.ts"
import {
  candidacyOf,
  obstaclesHere,
  obstacleToMove,
  targetOf,
  withExpectedObstacles,
} from "../coordinator/candidates.ts"
import { withFollowers } from "../coordinator/followers.ts"
import { excludedText, reasonClause } from "../coordinator/reasons.ts"
import { reachObstacle } from "../pointers/reach.ts"
import { whyNoPromotion, whyReadOnly } from "../replicas/instance-notes.ts"
import type { ServiceState } from "../state.ts"
import { failingStop } from "./failing-stops.ts"
import { assignmentIn, type Hypothesis, hypothesisOf } from "./hypothesis.ts"
import { planOf, strandedBy } from "./plan.ts"

/** Why the site could not run the services of the ticket, as far as its heartbeats say. */
export function obstacleAtSite(
  node: ServiceState,
  ticket: Ticket,
  to: SiteId,
  now: Instant,
): string | undefined {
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
  const { stranded, others } = servicesAtSite(node, ticket, to)
  if (stranded.length === 0 || others.length > 0) return lostByMove(node, ticket, to, now)
  return `no node of site ${to} that may run ${stranded.join(", ")} is up`
}

export function maintenanceObstacle({ config, ordered }: ServiceState, ticket: Ticket): string | undefined {
  const service = config.services.find(
    (each) => each.ticket === ticket && isInMaintenance(ordered, each.name),
  )
  return service && `${service.name} is in maintenance and cannot be moved`
}

/** These keep a ticket from moving only if the other site would start none of its services. */
const absences: readonly NotReadyCause[] = ["standby", "maintenance", "no-node"]

/**
 * A service of this site that the other site is unable to run. One that is down here has nothing to lose, so
 * a precheck that is wrong does not keep it down.
 */
export function lostByMove(node: ServiceState, ticket: Ticket, to: SiteId, now: Instant): string | undefined {
  const all = notTakenOver(node, ticket, to, now).filter(staysDown)
  // If no other service is the cause, the missing prerequisite is a clone or has another ticket.
  const fatal = all.every(({ cause }) => cause === "prerequisite") ? "prerequisite" : "unable"
  const startsNone = takeoversOfTicket(node, ticket, to).every(staysDown)
  const lost = all.find(({ cause }) => cause === fatal || (startsNone && absences.includes(cause)))
  return lost && `no node of site ${to} is able to run ${lost.name}: ${lost.reason}`
}

/** The ticket's services that would run here, and that the other site reports it would not start. */
function notTakenOver(node: ServiceState, ticket: Ticket, to: SiteId, now: Instant) {
  return node.config.services.flatMap((service) => {
    const takeover = service.ticket === ticket ? takeoverAt(node, service, to) : undefined
    if (takeover?.readiness !== "not-ready" || !runsWithoutMove(node, service, now)) return []
    return [{ name: service.name, ...takeover }]
  })
}

/** Whether the service is running, or a move is all that keeps it from a node on which it has not failed. */
function runsWithoutMove(node: ServiceState, { name, ticket }: ServiceConfig, now: Instant): boolean {
  const { view, record } = candidacyOf(node, name, now) ?? {}
  if (view === undefined || record === undefined) return false
  const { assignment } = record
  if (assignment && view.phases.get(assignment.owner)?.get(name)?.phase === "running") return true
  const hasRun = record.provenAt === node.tickets.get(ticket)?.epoch
  if (orderedMove(node, ticket) === undefined || !hasRun) return false
  const command = { kind: "ticket-move", ticket, to: node.self.site } as const
  const outcome = planOf(hypothesisOf(node, view, now), [{ kind: "command", command }]).outcomes.get(name)
  return outcome?.kind === "starts" && failuresOn(record, outcome.node) === 0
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
  const obstacle = obstacleToMove(node, { ...candidacy, view: withExpectedObstacles(candidacy.view) }, to)
  // A replica's data is judged only once the ticket is here (SPEC O9.5).
  const isEarly = obstacle?.code === "awaiting-sites" || obstacle?.code === "position-unknown"
  if (isEarly && isWithoutTicket(node, candidacy.service)) return undefined
  return obstacle && excludedText([{ node: nameOf(node, to), ...obstacle }])
}

/** Why clients would lose a service by this move, which therefore has to be forced (SPEC PT12). */
export function lostToClients(
  node: ServiceState,
  command: OperatorCommand,
  now: Instant,
): string | undefined {
  const blocked = blockedPromotion(node, command)
  if (blocked !== undefined) return blocked
  if (command.kind === "ticket-move")
    return notTakenOver(node, command.ticket, command.to, now).find(({ cause }) => cause === "unreachable")
      ?.reason
  if (command.kind !== "service-move") return undefined
  const { service, record } = candidacyOf(node, command.service, now) ?? {}
  return service && record?.assignment?.owner !== command.to
    ? reachObstacle(node, service, command.to)
    : undefined
}

/** After such a move, no node could be promoted, or the target would take no writes (SPEC PG29.3, PG33). */
function blockedPromotion(node: ServiceState, command: OperatorCommand): string | undefined {
  const isMoved = ({ name, ticket }: ServiceConfig, primary: NodeId): boolean =>
    command.kind === "ticket-move"
      ? command.ticket === ticket && command.to !== siteOf(node, primary)
      : command.kind === "service-move" && command.service === name && command.to !== primary
  const isTarget = (id: NodeId): boolean =>
    "to" in command && command.to === (command.kind === "ticket-move" ? siteOf(node, id) : id)
  for (const service of node.config.services.filter(({ replicas }) => replicas === true)) {
    const primary = newestSet(node, service)?.nodes[0]
    if (primary === undefined || !isMoved(service, primary)) continue
    const targets = service.nodes.filter(isTarget)
    const reason = whyNoPromotion(node, service.name, primary) ?? whyReadOnly(node, service.name, targets)
    if (reason !== undefined) return reason
  }
  return undefined
}

/** Consequences of the command that the operator should know about. Empty if there are none. */
export function consequencesOf(
  node: ServiceState,
  command: OperatorCommand,
  now: Instant,
  /** The service for whose move the ticket moves. That move starts it at the other site. */
  moved?: ServiceName,
): readonly string[] {
  if (command.kind === "service-stop")
    return stoppedWith(node, command.service).concat(failingStop(node, command) ?? [])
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
    const idle = notTakenOver(node, command.ticket, command.to, now)
      .filter(({ name, cause }) => !stranded.includes(name) && cause !== "no-fencing")
      .filter(({ name, cause }) => name !== moved || cause !== "manual")
      .map(({ name, reason, cause }) =>
        cause === "unreachable" ? reason : `${name} will not start there: ${reason}`,
      )
    return [...waiting, ...idle, ...leftAtSite(node, command.ticket)]
  }
  if (command.kind === "maintenance-on") return movesCancelledBy(node, command.service)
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

/** `service` is undefined for the maintenance of the whole site. */
function movesCancelledBy(node: ServiceState, service: ServiceName | undefined): readonly string[] {
  const tickets = node.config.services.flatMap(({ name, ticket }) =>
    (service ?? name) === name ? ticket : [],
  )
  return [...new Set(tickets)]
    .filter((each) => orderedMove(node, each) !== undefined && node.tickets.get(each)?.gainedAt !== undefined)
    .map((each) => `this cancels the move of ticket ${each}, but no stop that has begun`)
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
  if (node.view === undefined) return []
  const before = hypothesisOf(node, node.view, now)
  const { outcomes, after } = planOf(before, [{ kind: "command", command }])
  return [
    ...[...strandedBy(before, command)].map(
      ([name, reason]) => `${name} stops, because ${reasonClause(reason)}`,
    ),
    ...[...outcomes.values()].flatMap((outcome) => (outcome.kind === "starts" && outcome.unreachable) || []),
    ...leftBehind(before, after),
  ]
}

/** The services that keep running where they are, although one in their `only_with` moves (SPEC S30.4). */
function leftBehind(before: Hypothesis, after: Hypothesis): readonly string[] {
  return after.node.config.services.flatMap((service) => {
    const { name } = service
    const owner = assignmentIn(after, name)?.owner
    const companion = owner && distantCompanion(after.node, service, owner)
    const target = companion && assignmentIn(after, companion)?.owner
    if (!owner || !companion || !target || target === assignmentIn(before, companion)?.owner) return []
    const obstacle = isInMaintenance(after.node.ordered, name)
      ? "it is in maintenance"
      : obstacleOnNode(after.node, name, target, after.now)
    const reason = obstacle === undefined ? "" : `: ${obstacle}`
    return `${name} cannot follow ${companion} and stays on ${nameOf(after.node, owner)}${reason}`
  })
}

/** The services of other tickets that follow a service of this ticket (`only_with`). */
function leftAtSite(node: ServiceState, ticket: Ticket): readonly string[] {
  return node.config.services
    .filter((service) => service.ticket === ticket)
    .flatMap((leader) =>
      withFollowers(node, leader)
        .filter((follower) => follower.ticket !== ticket && isAssignedHere(node, follower.name))
        .map(({ name }) => `${name} cannot follow ${leader.name}, because it has another ticket`),
    )
}

function isAssignedHere({ ordered }: ServiceState, name: ServiceName): boolean {
  return ordered.services.some(({ service, assignment }) => service === name && assignment !== undefined)
}
