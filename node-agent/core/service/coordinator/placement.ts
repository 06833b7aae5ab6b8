/**
 * Service placement (SPEC S). Gives the coordinator the next action for each service.
 *
 * A takeover requires that every absent node that may own the service is fenced (S2). Otherwise the service
 * is blocked, and operators are alerted. Pure.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { kindIn } from "../../../../protocol/configuration/kind.ts"
import { after, type Instant, instant, type NodeId } from "../../../../protocol/units.ts"
import { mayHaveSuccessors } from "../../configuration/added-node.ts"
import { isBeingReplaced } from "../../configuration/change.ts"
import { isHeld } from "../../configuration/holds.ts"
import { isOutdated } from "../../configuration/registering.ts"
import { isOffByForce } from "../../quorum/force-rules.ts"
import type { View } from "../../quorum/state.ts"
import { isInMaintenance } from "../../replicated/apply.ts"
import { nameOf } from "../../step/step.ts"
import { ableNodes, marginOf, remoteSuspects, unconfirmed } from "../../ticket/earlier-owners.ts"
import { isDataLost, isPresentElsewhere, siteOf } from "../../ticket/in-sync-sites.ts"
import { unheardSites } from "../../ticket/set-reports.ts"
import type { TicketState } from "../../ticket/state.ts"
import { holdsTicket, isForeignTicket, needsTicket } from "../../ticket/votes.ts"
import { hasChecks } from "../checks/results.ts"
import { awaitsChecks, settlingChecks } from "../checks/settling.ts"
import { awaitedCompanion } from "../clones.ts"
import { outrankingSite } from "../dual-active.ts"
import { mayHaveFaults } from "../pointers/reach.ts"
import { dataElsewhere } from "../replicas/accept-loss.ts"
import { awaitedPositions } from "../replicas/candidates.ts"
import { whyLeftToSilentSite } from "../replicas/handover.ts"
import { awaitedReplicaSite } from "../replicas/moves.ts"
import { preparationOf } from "../replicas/preparation.ts"
import { currentAssignment } from "../replicas/sets.ts"
import { canBeReset } from "../resets/failed-stop.ts"
import { hasLasted, type TimedCondition } from "../since.ts"
import type { ServiceState } from "../state.ts"
import { fencingOf } from "../strays/cleared.ts"
import { candidacyOf, failbackOf, noNodeAble, type Round, targetOf } from "./candidates.ts"
import { isOperatorNeeded } from "./fencing.ts"
import type { Reason, RevokeReason } from "./reasons.ts"
import { isUrgent, leavingPrerequisite, reasonToStop, type Situation, stopsAfter } from "./revocation.ts"
import { reasonNotToStart, startsAfter } from "./sequence.ts"
import { strayOn, stuckOn } from "./stuck.ts"
import { unreachableOwner } from "./unreachable-owner.ts"

export type Placement =
  | { readonly kind: "assign"; readonly node: NodeId }
  /** The `suspects` are fenced at `at`. */
  | {
      readonly kind: "wait"
      readonly node: NodeId
      readonly at: Instant
      readonly suspects: readonly NodeId[]
    }
  | { readonly kind: "revoke"; readonly epoch: string; readonly reason: RevokeReason }
  /** The node cannot stop the service, and is fenced once its other services have left it. */
  | { readonly kind: "turn-off"; readonly node: NodeId }
  /** The service is down although it should run here, and no node can run it. Operators are alerted. */
  | { readonly kind: "nowhere"; readonly reason: Reason }
  /** Nothing is to be done. `status` shows the reason; there is none if the service is where it should be. */
  | { readonly kind: "hold"; readonly reason: Reason | undefined }
  /** These nodes are not fenced, and waiting will not fence them. */
  | { readonly kind: "blocked"; readonly nodes: readonly NodeId[] }

export interface Placed {
  readonly service: ServiceConfig
  readonly placement: Placement
}

/**
 * One service at a time, because each placement restricts those with anti-affinity to it (SPEC S18). Running
 * services come last, so that none stops for a node that another one is about to get.
 */
export function placementsIn(node: ServiceState, round: Round): readonly Placed[] {
  const planned = new Map(round.planned)
  const current = { ...round, planned }
  return node.config.services
    .map((service, position) => ({ service, position, turn: turnOf(node, service) }))
    .sort((a, b) => a.turn - b.turn)
    .map(({ service, position }) => {
      const placement = placementIn(node, service, current)
      const target = destinationOf(node, { service, placement }, current)
      if (target !== undefined) planned.set(service.name, target)
      return { position, placed: { service, placement } }
    })
    .sort((a, b) => a.position - b.position)
    .map(({ placed }) => placed)
}

/** Services without an owner come first, then those that are stopping. */
function turnOf({ ordered, view }: ServiceState, { name }: ServiceConfig): number {
  const record = ordered.services.find(({ service }) => service === name)
  const assignment = record && view && currentAssignment(record, view)
  return assignment === undefined ? 0 : assignment.revoked ? 1 : 2
}

const leavingOwner: readonly Reason["code"][] = ["stopping", "stops-after", "preparing-switchover"]

/** The node that the service is about to get, now or after its stop. */
function destinationOf(node: ServiceState, { service, placement }: Placed, round: Round): NodeId | undefined {
  if (placement.kind === "assign" || placement.kind === "wait") return placement.node
  const isLeaving = placement.kind === "hold" && leavingOwner.some((code) => code === placement.reason?.code)
  if (placement.kind !== "revoke" && !isLeaving) return undefined
  const situation = situationOf(node, service, round)
  if ("code" in situation || reasonNotToStart(node, service, situation.record) !== undefined) return undefined
  return targetOf(node, situation)
}

export function placementIn(node: ServiceState, service: ServiceConfig, round: Round): Placement {
  const situation = situationOf(node, service, round)
  if ("code" in situation) return hold(situation)
  const { record, view, now } = situation
  const assignment = currentAssignment(record, view)
  if (assignment === undefined) return strayFencing(node, situation) ?? takeover(node, situation)
  const { owner } = assignment
  if (assignment.revoked)
    return stuck(node, situation) ?? hold({ code: "stopping", node: nameOf(node, owner) })
  const reason = reasonToStop(node, situation, assignment)
  if (reason === undefined && isInMaintenance(node.ordered, service.name))
    return hold({ code: "maintenance" })
  if (reason === undefined) {
    const waits = owner === stuckOn(view, service) ? stuck(node, situation) : undefined
    const site = awaitedReplicaSite(node, service)
    return strayFencing(node, situation) ?? waits ?? hold(site && { code: "awaiting-replica", site })
  }
  const first = stopsAfter(node, situation, reason)
  if (first !== undefined) return hold({ code: "stops-after", service: first })
  const preparation = isUrgent(reason) ? undefined : preparationOf(node, service, record, assignment)
  if (preparation !== undefined && !hasLasted(node, preparation, now))
    return hold({ code: "preparing-switchover" })
  return { kind: "revoke", epoch: assignment.epoch, reason }
}

/** Returns a reason instead if the service cannot be placed at all. */
function situationOf(node: ServiceState, service: ServiceConfig, round: Round): Situation | Reason {
  const record = node.ordered.services.find((each) => each.service === service.name)
  const ticket = node.tickets.get(service.ticket)
  const { view } = node
  if (record === undefined || ticket === undefined || view === undefined) return { code: "unknown" }
  if (!configurationAgrees(node, view)) return { code: "configuration-mismatch" }
  return { service, record, ticket, view, ...round }
}

/** Conditions that move a service once they have lasted: a failback, health checks, or lost clients. */
export function pendingMoves(node: ServiceState, now: Instant): readonly TimedCondition[] {
  const hasFaults = mayHaveFaults(node)
  return node.config.services.flatMap((service) => {
    if (service.failbackAfter === undefined && !hasChecks(service) && !hasFaults) return []
    const candidacy = candidacyOf(node, service.name, now)
    if (candidacy === undefined) return []
    const { assignment } = candidacy.record
    const failback = assignment && failbackOf(node, candidacy, assignment.owner)
    return [failback ?? [], unreachableOwner(node, candidacy) ?? [], settlingChecks(node, candidacy)].flat()
  })
}

function takeover(node: ServiceState, situation: Situation): Placement {
  const { service, record, ticket, view, now } = situation
  const held = reasonNotToStart(node, service, record)
  if (held !== undefined) return hold(held)
  if (isHeld(node, service.name) || isBeingReplaced(node, service.name))
    return hold({ code: "configuration-changing" })
  if (isOutdated(node)) return { kind: "nowhere", reason: { code: "configuration-outdated" } }
  if (mayHaveSuccessors(node)) return { kind: "nowhere", reason: { code: "unknown-to-witness" } }
  if (isForeignTicket(node, ticket.ticket)) return hold({ code: "no-ticket" })
  if (!holdsTicket(node, ticket, now))
    return hold(
      isDataLost(node, service)
        ? dataElsewhere(node, service)
        : (whyLeftToSilentSite(node, service, now) ?? { code: "no-ticket" }),
    )
  const elsewhere = outrankingSite(node, service.name, ticket.epoch)
  if (elsewhere !== undefined) return hold({ code: "active-elsewhere", site: elsewhere })
  const able = ableNodes(node, service)
  const busy = view.members.find((member) => able.includes(member) && !isStopped(view, service, member))
  if (busy !== undefined)
    return stuck(node, situation) ?? hold({ code: "stop-unconfirmed", node: nameOf(node, busy) })
  const awaited = awaitedPositions(node, situation)
  if (awaited !== undefined && !hasLasted(node, awaited, now)) {
    const sites = unheardSites(node, service)
    return hold(sites.length > 0 ? { code: "awaiting-sites", sites } : { code: "awaiting-positions" })
  }
  const target = targetOf(node, situation)
  if (target === undefined) {
    const companion = awaitedCompanion(node, service)
    const isEarly = companion !== undefined && !hasLasted(node, companion, now)
    const reason = noNodeAble(node, situation)
    const isPending = "excluded" in reason && reason.excluded.some(({ code }) => code === "check-pending")
    return isEarly || isPending ? hold(reason) : { kind: "nowhere", reason }
  }
  const placement = assignInOrder(node, situation, target)
  const first = placement.kind === "assign" ? startsAfter(node, service, view, now) : undefined
  return first === undefined ? placement : hold({ code: "starts-after", service: first })
}

function strayFencing(node: ServiceState, { service, view, condemned }: Situation): Placement | undefined {
  const isStray = condemned !== undefined && strayOn(node, view, service) === condemned
  return isStray ? { kind: "turn-off", node: condemned } : undefined
}

/** The service waits for a node that cannot stop it. */
function stuck(
  node: ServiceState,
  { service, record, view, condemned: target }: Situation,
): Placement | undefined {
  const member = stuckOn(view, service)
  if (member === undefined) return undefined
  if (member === target) return { kind: "turn-off", node: member }
  const reason = stopFailed(node, service, member)
  return record.wanted === "running" ? { kind: "nowhere", reason } : hold(reason)
}

function stopFailed(node: ServiceState, { name, resources }: ServiceConfig, member: NodeId): Reason {
  const detail = node.view?.phases.get(member)?.get(name)?.reason ?? ""
  const isUnmonitored = resources.some((each) => kindIn(node.kinds, each).isUnmonitored?.(each))
  return {
    code: "stop-failed",
    node: nameOf(node, member),
    detail,
    ...(isUnmonitored && { toConfirm: name }),
  }
}

function isStopped(view: View, service: ServiceConfig, member: NodeId): boolean {
  return view.phases.get(member)?.get(service.name)?.phase === "stopped"
}

/** Absent owners are fenced while the start waits (SPEC S28.2). */
function assignInOrder(node: ServiceState, situation: Situation, target: NodeId): Placement {
  const placement: Placement = situation.assumed
    ? { kind: "assign", node: target }
    : assignWhenFenced(node, situation, target)
  const leaving = placement.kind === "blocked" ? undefined : leavingPrerequisite(node, situation)
  return leaving === undefined ? placement : hold({ code: "starts-after", service: leaving })
}

/** Assigns the service if every absent node that may own it is fenced (SPEC S2). */
function assignWhenFenced(node: ServiceState, situation: Situation, target: NodeId): Placement {
  const { service, now } = situation
  // A node that a force declares off needs no fencing, and no wait for its watchdog (SPEC FQ2.1).
  const suspects = suspectsOf(node, situation).filter((suspect) => !isOffByForce(node, suspect))
  if (suspects.length === 0 && awaitsChecks(node, situation, target)) return hold({ code: "awaiting-checks" })
  if (suspects.length === 0) return { kind: "assign", node: target }
  const margin = marginOf(node, service, suspects)
  if (margin !== undefined) {
    const at = after(endOfRights(node, situation), margin)
    return now >= at ? { kind: "assign", node: target } : { kind: "wait", node: target, at, suspects }
  }
  const open = unconfirmed(node, situation, suspects)
  const [first] = open
  if (first === undefined) return { kind: "assign", node: target }
  // Nodes that are up report on a new service as soon as they have probed it.
  return node.addedServices?.includes(service.name) && open.every((id) => isPresentElsewhere(node, id))
    ? hold({ code: "stop-unconfirmed", node: nameOf(node, first) })
    : { kind: "blocked", nodes: open }
}

/** The instant at which all deadlines of previous owners have passed (SPEC S3). */
function endOfRights(node: ServiceState, { service, ticket, view }: Situation): Instant {
  const mandate = needsTicket(node, service.ticket)
    ? (ticket.gainedAt ?? instant(Number.POSITIVE_INFINITY))
    : view.activateAt
  // A lease that was vacant or moved to this ring adds nothing: any two quorate memberships share a member,
  // and activateAt includes its old leases.
  const voice =
    view.standing.kind === "needs-witness" && view.voice.waitedOut && view.isForced !== true
      ? (view.voice.grantedAt ?? instant(Number.POSITIVE_INFINITY))
      : view.activateAt
  return instant(Math.max(view.activateAt, mandate, voice))
}

/** Absent nodes that may own the service, so that a takeover needs them fenced (SPEC S2). */
function suspectsOf(node: ServiceState, situation: Situation): readonly NodeId[] {
  return [...localSuspects(node, situation), ...remoteSuspects(node, situation)]
}

/**
 * The owner, and nodes that have not reported that they stopped the service.
 *
 * If the owner is uncertain, every absent node of the site is a suspect.
 */
function localSuspects(node: ServiceState, { service, record, view }: Situation): readonly NodeId[] {
  const away = ableNodes(node, service).filter(
    (id) => siteOf(node, id) === node.self.site && !view.members.includes(id),
  )
  if (record.doubt) return away
  return away.filter((id) => id === record.assignment?.owner || record.unstopped.includes(id))
}

/** Whether no previous owner can still act. A site that gets the ticket then needs no fencing (SPEC W13). */
export function isSettled(
  node: ServiceState,
  service: ServiceConfig,
  ticket: TicketState,
  now: Instant,
): boolean {
  const candidacy = candidacyOf(node, service.name, now)
  if (candidacy === undefined || currentAssignment(candidacy.record, candidacy.view)) return false
  const situation = { ...candidacy, ticket }
  const assignedHere = candidacy.record.provenAt === ticket.epoch && ticket.epoch > 0
  return (
    localSuspects(node, situation).length === 0 &&
    (assignedHere || remoteSuspects(node, situation).length === 0)
  )
}

/** While members have different configurations, no service is started, stopped or moved (SPEC S11). */
export function configurationAgrees(node: ServiceState, view: View): boolean {
  const checksums = view.members
    .map((member) => (member === node.self.id ? node.health : node.peers.get(member)?.health)?.configChecksum)
    .filter((checksum) => checksum !== undefined)
  return checksums.every((checksum) => checksum === checksums[0])
}

/** The reason that operators see for a placement. Undefined if the service is where it should be. */
export function reasonOf(
  node: ServiceState,
  service: ServiceConfig,
  placement: Placement,
): Reason | undefined {
  switch (placement.kind) {
    case "hold":
    case "nowhere":
      return placement.reason
    case "wait":
      return { code: "awaiting-lease-expiry", node: nameOf(node, placement.node) }
    case "assign":
      return { code: "starting", node: nameOf(node, placement.node) }
    case "revoke":
      return { code: placement.reason }
    case "blocked": {
      const { spared } = fencingOf(node, service, placement.nodes, node.steppedAt)
      const needsOperator = spared.length > 0 || placement.nodes.some((id) => isOperatorNeeded(node, id))
      const code = needsOperator ? "needs-confirmation" : "fencing"
      return { code, nodes: placement.nodes.map((id) => nameOf(node, id)) }
    }
    case "turn-off":
      return placement.node !== node.self.id &&
        isOperatorNeeded(node, placement.node) &&
        !canBeReset(node.view, placement.node, service)
        ? stopFailed(node, service, placement.node)
        : { code: "fencing-owner", node: nameOf(node, placement.node) }
  }
}

function hold(reason: Reason | undefined): Placement {
  return { kind: "hold", reason }
}
