/**
 * When health checks move a service, and when its start waits for them (SPEC CK6, CK7). The coordinator acts
 * on a difference between nodes only after every node has had the time to notice the same event. Pure.
 */
import { millis, type NodeId } from "../../../../protocol/units.ts"
import { type Candidacy, isAble, isHeldByManualMode, targetOf } from "../coordinator/candidates.ts"
import { hasLasted, type TimedCondition } from "../since.ts"
import type { ServiceState } from "../state.ts"
import { advantageOver, flawOn, hasChecks, passesOn, settleTime, sourceTime, unpassedOn } from "./results.ts"
import { checksOf } from "./runs.ts"

/** The conditions that the coordinator has to time for a service. */
export function settlingChecks(node: ServiceState, candidacy: Candidacy): readonly TimedCondition[] {
  if (!hasChecks(candidacy.service)) return []
  const start = startable(node, candidacy)
  return [...reasonsToLeave(node, candidacy), ...(start === undefined ? [] : [start])]
}

export function mustLeaveForChecks(node: ServiceState, candidacy: Candidacy): boolean {
  return reasonsToLeave(node, candidacy).some((each) => hasLasted(node, each, candidacy.now))
}

/** Each is timed separately, so that a check that flaps on one node does not delay a move to another. */
function reasonsToLeave(node: ServiceState, candidacy: Candidacy): readonly TimedCondition[] {
  const { service, record, view } = candidacy
  if (!hasChecks(service) || record.assignment === undefined) return []
  const { owner, epoch } = record.assignment
  const lasting = (check: string, to: NodeId | "any"): TimedCondition => ({
    what: `check:${service.name}:${epoch}:${check}:${to}`,
    wait: settleTime(node.config, [check]),
  })
  const failing = (service.require ?? []).filter((check) => passesOn(view, owner, check) === false)
  const better = (isHeldByManualMode(node, service.name) ? [] : view.members).flatMap((member) => {
    const check = advantageOver(service, view, member, owner)
    return check !== undefined && isAble(node, candidacy, member) ? [lasting(check, member)] : []
  })
  return [...failing.map((check) => lasting(check, "any")), ...better]
}

/** Begins with the membership, or when the first member passes all required checks. */
function startable(node: ServiceState, { service, view }: Candidacy): TimedCondition | undefined {
  const passes = (member: NodeId) => unpassedOn(view, member, service.require) === undefined
  const members = membersOf({ service, view })
  if (!members.some(passes)) return undefined
  const awaited = checksOf(service).filter((check) =>
    members.some((member) => !passesOn(view, member, check)),
  )
  const pending = awaited.filter((check) =>
    members.some((member) => passesOn(view, member, check) === undefined),
  )
  const wait = millis(settleTime(node.config, awaited) + sourceTime(node.config, pending))
  return { what: `checks:${service.name}`, wait }
}

/** Whether a result that may be about to arrive would put the service on another node than `target`. */
export function awaitsChecks(node: ServiceState, candidacy: Candidacy, target: NodeId): boolean {
  const { service, record, view, now } = candidacy
  // A failover never waits.
  if (!hasChecks(service) || record.assignment !== undefined) return false
  const start = startable(node, candidacy)
  if (start === undefined || hasLasted(node, start, now)) return false
  const { prefer: _prefer, require: _require, ...unchecked } = service
  const isFirstChoice = targetOf(node, { ...candidacy, service: unchecked }) === target
  if (isFirstChoice && flawOn(service, view, target) === undefined) return false
  const isPending = (member: NodeId) => flawOn(service, view, member)?.code === "check-pending"
  const wouldFailBack = service.failbackAfter !== undefined || record.preferred !== undefined
  return membersOf(candidacy).some(isPending) || (wouldFailBack && !isFirstChoice)
}

function membersOf({ service, view }: Pick<Candidacy, "service" | "view">): readonly NodeId[] {
  return view.members.filter((member) => service.nodes.includes(member))
}
