/** Why an owner has to stop a service, and which services stop first (SPEC S28, S38). Pure. */

import { dependentsOf, needsOf } from "../../../../protocol/configuration/stop-times.ts"
import type { NodeId, ServiceName } from "../../../../protocol/units.ts"
import { stopsForChange } from "../../configuration/holds.ts"
import { ticketEpochIn } from "../../replicated/activation-epoch.ts"
import { isInMaintenance } from "../../replicated/apply.ts"
import { isInability } from "../../replicated/cause.ts"
import type { Assignment } from "../../replicated/state.ts"
import { moveOf } from "../../ticket/in-sync-sites.ts"
import { cannotStop } from "../../ticket/moving.ts"
import type { TicketState } from "../../ticket/state.ts"
import { needsTicket } from "../../ticket/votes.ts"
import { mustLeaveForChecks } from "../checks/settling.ts"
import { missingOn } from "../clones.ts"
import { outrankingSite } from "../dual-active.ts"
import { currentAssignment, isOvertaken } from "../replicas/sets.ts"
import { hasLasted } from "../since.ts"
import type { ServiceState } from "../state.ts"
import { type Candidacy, failbackOf, hasMoreCompleteNode, isAble, isFit } from "./candidates.ts"
import type { RevokeReason } from "./reasons.ts"
import { isAwaited, prerequisitesOf } from "./sequence.ts"
import { stuckOn } from "./stuck.ts"
import { mustLeaveForClients } from "./unreachable-owner.ts"

/** For these reasons the right ends immediately. The owner still stops the dependents first (SPEC S38.1). */
const immediate: readonly RevokeReason[] = ["mandate-changed", "active-at-another-site", "owner-lacks-writes"]

/** These reasons stop several services together, in reverse start order (SPEC S28). */
const shared: readonly RevokeReason[] = [
  "ticket-moves",
  "owner-departs",
  "stop-ordered",
  "configuration-changes",
  "owner-standby",
]

/** Whether a primary has to stop immediately, without any preparation (SPEC RS14). */
export function isUrgent(reason: RevokeReason): boolean {
  return !switchovers.includes(reason)
}

const switchovers: readonly RevokeReason[] = [
  "move-ordered",
  "owner-fails-check",
  "owner-unreachable",
  "owner-lacks-resource",
  "ticket-moves",
  "owner-standby",
  "owner-departs",
]

/** A service that stops before this one, because it started after it; undefined if there is none. */
export function stopsAfter(
  node: ServiceState,
  situation: Situation,
  reason: RevokeReason,
): ServiceName | undefined {
  if (immediate.includes(reason)) return undefined
  const { view, service: awaited, record: own } = situation
  const dependent = dependentsOf(node.config.services, awaited.name).find((name) => {
    const phase = own.assignment && view.phases.get(own.assignment.owner)?.get(name)?.phase
    return phase !== undefined && phase !== "stopped"
  })
  if (dependent !== undefined || !shared.includes(reason)) return dependent
  const first = node.config.services.find((service) => {
    if (!prerequisitesOf(service).includes(awaited.name)) return false
    const other = assigned(node, situation, service.name)
    if (other === undefined) return false
    const { assignment } = other
    // A service that cannot be stopped does not block other stops.
    if (view.phases.get(assignment.owner)?.get(service.name)?.phase === "failed") return false
    if (cannotStop(node, assignment.owner, service.name)) return false
    if (assignment.revoked) return true
    const why = ownReason(node, other, assignment)
    return why !== undefined && shared.includes(why)
  })
  return first?.name
}

/** The situation of another service. Undefined if it has no owner, or is a clone. */
function assigned(
  node: ServiceState,
  situation: Situation,
  name: ServiceName,
): (Situation & { readonly assignment: Assignment }) | undefined {
  const service = node.config.services.find((each) => each.name === name)
  const record = node.ordered.services.find((each) => each.service === name)
  const ticket = service && node.tickets.get(service.ticket)
  const assignment = record && currentAssignment(record, situation.view)
  return service && record && ticket && assignment && { ...situation, service, record, ticket, assignment }
}

/** A service in `after` that is about to stop, so that its running allows no start (SPEC S28.5). */
export function leavingPrerequisite(node: ServiceState, situation: Situation): ServiceName | undefined {
  const { after = [], onlyWith = [] } = situation.service
  return after.find((name) => {
    if (!onlyWith.includes(name) && !isAwaited(node, name, situation.now)) return false
    const other = assigned(node, situation, name)
    return other && (other.assignment.revoked || reasonToStop(node, other, other.assignment) !== undefined)
  })
}

export function reasonToStop(
  node: ServiceState,
  situation: Situation,
  assignment: Assignment,
): RevokeReason | undefined {
  return ownReason(node, situation, assignment) ?? reasonOfNeeds(node, situation, assignment)
}

/** Something that the service needs is not running on its owner, or is about to stop there (SPEC S38.2). */
function reasonOfNeeds(
  node: ServiceState,
  situation: Situation,
  { owner }: Assignment,
): RevokeReason | undefined {
  const { service, view } = situation
  for (const name of needsOf(node.config.services, service.name)) {
    if (isInMaintenance(node.ordered, service.name)) return undefined
    const other = assigned(node, situation, name)
    const reason = other && ownReason(node, other, other.assignment)
    // A service in mode `manual` resumes only after a stop for this reason.
    if (reason === "configuration-changes") return reason
    const isRunning = view.phases.get(owner)?.get(name)?.phase === "running"
    if (reason !== undefined || !isRunning) return "owner-lacks-companion"
  }
  return undefined
}

function ownReason(
  node: ServiceState,
  situation: Situation,
  assignment: Assignment,
): RevokeReason | undefined {
  const ended = reasonEnded(node, situation, assignment)
  const isMaintained = isInMaintenance(node.ordered, situation.service.name)
  return ended ?? (isMaintained ? undefined : reasonToRevoke(node, situation, assignment))
}

/** These reasons end an assignment in maintenance as well (SPEC S17). */
function reasonEnded(
  node: ServiceState,
  { service, ticket, view }: Situation,
  { owner, epoch }: Assignment,
): RevokeReason | undefined {
  if (needsTicket(node, ticket.ticket) && ticketEpochIn(epoch) !== ticket.epoch) return "mandate-changed"
  if (outrankingSite(node, service.name, ticketEpochIn(epoch)) !== undefined) return "active-at-another-site"
  if (isOvertaken(node, service, owner)) return "owner-lacks-writes"
  // Maintenance cancels the move, but only while the site still holds the ticket (SPEC M11.9).
  const isKept = ticket.gainedAt !== undefined && isInMaintenance(node.ordered, service.name)
  if (moveOf(node, ticket.ticket) !== undefined && !isKept) return "ticket-moves"
  return view.departing.includes(owner) ? "owner-departs" : undefined
}

function reasonToRevoke(
  node: ServiceState,
  situation: Situation,
  { owner }: Assignment,
): RevokeReason | undefined {
  const { service, record, view, now } = situation
  if (record.wanted === "stopped") return "stop-ordered"
  if (stopsForChange(node, service.name)) return "configuration-changes"
  if (node.ordered.standby?.includes(owner)) return "owner-standby"
  if (owner === situation.condemned && owner !== stuckOn(view, service)) return "owner-is-turned-off"
  const reported = view.phases.get(owner)?.get(service.name)
  if (reported?.phase === "stopped" && isInability(reported.cause)) return "owner-cannot-start"
  const isIncomplete = missingOn(service, view, owner) !== undefined
  const isBetter = (member: NodeId) => member !== owner && isAble(node, situation, member)
  if (isIncomplete && service.nodes.some(isBetter)) return "owner-lacks-companion"
  if (mustLeaveForChecks(node, situation)) return "owner-fails-check"
  const { preferred } = record
  const better = preferred !== undefined && preferred !== owner && isFit(node, situation, preferred)
  if (better) return "move-ordered"
  if (mustLeaveForClients(node, situation)) return "owner-unreachable"
  if (hasMoreCompleteNode(node, situation, owner)) return "owner-lacks-resource"
  const failback = situation.assumed ? undefined : failbackOf(node, situation, owner)
  return failback !== undefined && hasLasted(node, failback, now) ? "failback" : undefined
}

export interface Situation extends Candidacy {
  readonly ticket: TicketState
}
