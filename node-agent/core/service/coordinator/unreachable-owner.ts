/**
 * A service leaves an owner on which clients cannot reach it, if they could elsewhere (SPEC PT13). It does
 * not go round in circles, because a node remembers that it failed to set a pointer (PT10). Pure.
 */
import { millis, type NodeId } from "../../../../protocol/units.ts"
import { bestOf } from "../checks/results.ts"
import { handicapOf, isCutOffFromClients } from "../pointers/reach.ts"
import { hasLasted, type TimedCondition } from "../since.ts"
import type { ServiceState } from "../state.ts"
import { type Candidacy, isAble, isHeldByManualMode } from "./candidates.ts"
import { withFollowers } from "./followers.ts"

/** A firewall may be in the middle of a reload, and other nodes may be about to report the same fault. */
const patience = millis(10_000)

/** Undefined if the owner may keep the service. The wait begins again when a better member appears. */
export function unreachableOwner(node: ServiceState, candidacy: Candidacy): TimedCondition | undefined {
  const { service, record, view } = candidacy
  if (record.assignment === undefined) return undefined
  const { owner, epoch } = record.assignment
  if (handicapOf(node, candidacy, owner) === 0 || isHeldByManualMode(node, service.name)) return undefined
  if (!withFollowers(node, service).some((placed) => isCutOffFromClients(node, placed, owner)))
    return undefined
  const better = view.members.filter((member) => isBetter(node, candidacy, member))
  return { what: `unreachable:${service.name}:${epoch}:${better.length > 0}`, wait: patience }
}

export function isOwnerGivenUp(node: ServiceState, candidacy: Candidacy): boolean {
  const condition = unreachableOwner(node, candidacy)
  return condition !== undefined && hasLasted(node, condition, candidacy.now)
}

export function mustLeaveForClients(node: ServiceState, candidacy: Candidacy): boolean {
  return (
    isOwnerGivenUp(node, candidacy) &&
    candidacy.view.members.some((member) => isBetter(node, candidacy, member))
  )
}

/** Health checks come first in `targetOf`, so a member that does worse in them would not get the service. */
function isBetter(node: ServiceState, candidacy: Candidacy, member: NodeId): boolean {
  const { service, record, view } = candidacy
  if (handicapOf(node, candidacy, member) > 0 || !isAble(node, candidacy, member)) return false
  if (!withFollowers(node, service).every(({ nodes }) => nodes.includes(member))) return false
  const rivals = view.members.filter((id) => id === record.assignment?.owner || isAble(node, candidacy, id))
  return bestOf(service, view, rivals).includes(member)
}
