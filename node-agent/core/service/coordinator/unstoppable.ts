/**
 * Services that a member cannot stop (SPEC S24). They may still run there, so they start nowhere else.
 *
 * The coordinator fences that member if it has a fence device and the others keep quorum without it. The
 * member's other services are moved first. Otherwise operators are alerted.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { dependentsOf, needsOf } from "../../../../protocol/configuration/stop-times.ts"
import { millis, type NodeId } from "../../../../protocol/units.ts"
import { giveRoleTo, uplinkOf } from "../../quorum/posts.ts"
import { layoutsOf, siteStanding } from "../../quorum/rights.ts"
import type { View } from "../../quorum/state.ts"
import { isInMaintenance } from "../../replicated/apply.ts"
import { obstacleIn } from "../../replicated/cause.ts"
import { unpassedOn } from "../checks/results.ts"
import { hasOwnerElsewhere, isActive, isStrayActive } from "../dual-active.ts"
import { hasLasted, type Lasting } from "../since.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { fenceNodes, hasDevice } from "./fencing.ts"

/** A single failed stop may be transient. The retry follows 5 s later. */
const failedStopsMax = 2

/** 1 min: long enough for the other services to stop, even if a stop fails once and is retried. */
const fencingDelay = millis(60_000)

/** The member on which the service cannot be stopped. */
export function stuckOn(view: View, { name, nodes }: ServiceConfig): NodeId | undefined {
  return nodes.find((member) => {
    const reported = view.phases.get(member)?.get(name)
    const isStuck =
      reported !== undefined && reported.phase !== "stopped" && (reported.failedStops ?? 0) >= failedStopsMax
    return isStuck && view.members.includes(member)
  })
}

/** A member with a second copy beside the owner's, which does not stop or keeps coming back (SPEC S39). */
export function strayOn(node: ServiceState, view: View, service: ServiceConfig): NodeId | undefined {
  const stray = view.members.find((member) => {
    const reported = view.phases.get(member)?.get(service.name)
    if (reported === undefined || (reported.failedStops ?? 0) < failedStopsMax) return false
    return reported.phase === "stopped" ? isStrayActive(node, service) : isActive(node, reported, service)
  })
  if (stray === undefined || isInMaintenance(node.ordered, service.name)) return undefined
  return isRunning(view, service) || hasOwnerElsewhere(node, service) ? stray : undefined
}

function isRunning({ members, phases }: View, { name }: ServiceConfig): boolean {
  return members.some((member) => phases.get(member)?.get(name)?.phase === "running")
}

/** The member to fence, so that a service that it cannot stop runs elsewhere, and only there. */
export function condemned(node: ServiceState): NodeId | undefined {
  const { view, config } = node
  if (view === undefined || config.fences === undefined) return undefined
  for (const service of config.services) {
    const member = strayOn(node, view, service) ?? blockerOf(node, view, service)
    if (member !== undefined && canBeSpared(node, view, member)) return member
  }
  return undefined
}

/** The member whose failed stop keeps the service down, or another one whose stop waits for it (SPEC S38). */
function blockerOf(node: ServiceState, view: View, service: ServiceConfig): NodeId | undefined {
  const member = stuckOn(view, service)
  if (member === undefined) return undefined
  const { services } = node.config
  const needs = needsOf(services, service.name)
  const affected = [service, ...services.filter(({ name }) => needs.includes(name))]
  return affected.some((each) => !isRunning(view, each) && couldMove(node, view, each)) ? member : undefined
}

/** Whether the service should run, and some member could start it. */
function couldMove(node: ServiceState, view: View, { name, nodes, require }: ServiceConfig): boolean {
  const record = node.ordered.services.find(({ service }) => service === name)
  if (record?.wanted !== "running" || isInMaintenance(node.ordered, name)) return false
  return nodes.some((member) => {
    if (unpassedOn(view, member, require) !== undefined) return false
    const reported = view.phases.get(member)?.get(name)
    const isFree = reported?.phase === "stopped" && obstacleIn(reported) === undefined
    return isFree && !view.departing.includes(member) && node.ordered.standby?.includes(member) !== true
  })
}

/** Whether a device can fence the member, and the others then still have quorum. */
function canBeSpared(node: ServiceState, view: View, member: NodeId): boolean {
  if (!hasDevice(node, member)) return false
  const rest = view.voters.filter((voter) => voter !== member)
  const standing = siteStanding(layoutsOf(node, view), rest).kind
  return standing === "majority-alone" || (standing === "needs-witness" && node.health.uplink === "ok")
}

/** Tracks how long the member has been waiting to be fenced. */
export function condemnedFor(node: ServiceState): readonly Lasting[] {
  const member = condemned(node)
  return member === undefined ? [] : [condemnation(member)]
}

const condemnation = (member: NodeId): Lasting => ({ what: `turn-off:${member}`, wait: fencingDelay })

/** Called in each step of the coordinator while a service cannot be stopped on the member. */
export function turnOff(step: ServiceStep, member: NodeId): void {
  const { node, now } = step
  if (hasOnlyStuckServices(node, member) || hasLasted(node, condemnation(member), now))
    fenceNodes(step, [member])
}

function hasOnlyStuckServices(node: ServiceState, member: NodeId): boolean {
  const { view, config, ordered } = node
  if (view === undefined) return false
  return config.services.every((service) => {
    if (!service.nodes.includes(member) || stuckOn(view, service) === member) return true
    const dependents = dependentsOf(config.services, service.name)
    if (config.services.some((each) => dependents.includes(each.name) && stuckOn(view, each) === member))
      return true
    const assignment = ordered.services.find((record) => record.service === service.name)?.assignment
    const isOwner = assignment?.owner === member && assignment.incarnation === view.incarnations.get(member)
    return !isOwner && view.phases.get(member)?.get(service.name)?.phase === "stopped"
  })
}

/** A node never fences itself. A coordinator that has to be fenced hands over its role first. */
export function handOverBeforeFencing(step: ServiceStep): void {
  const { node } = step
  const { view, self } = node
  if (view === undefined || condemned(node) !== self.id) return
  const other = view.members.find(
    (member) =>
      member !== self.id && !view.departing.includes(member) && uplinkOf(node, member) !== "failing",
  )
  if (other !== undefined) giveRoleTo(step, other)
}
