/**
 * Services that a member cannot stop (SPEC S24). They may still run there, so they start nowhere else.
 *
 * The coordinator fences that member if the others keep quorum without it: with a fence device, or else with
 * its watchdog, if that fences the service (SPEC WD8). The member's other services are moved first.
 * Otherwise operators are alerted.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { dependentsOf, needsOf } from "../../../../protocol/configuration/stop-times.ts"
import { type Instant, millis, type NodeId } from "../../../../protocol/units.ts"
import { giveRoleTo, uplinkOf } from "../../quorum/posts.ts"
import { layoutsOf, siteStanding } from "../../quorum/rights.ts"
import type { View } from "../../quorum/state.ts"
import { hypothesisOf } from "../plan/hypothesis.ts"
import { planOf } from "../plan/plan.ts"
import { canBeReset, orderReset } from "../resets/failed-stop.ts"
import { hasLasted, type TimedCondition } from "../since.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { fenceNodes, hasDevice, isOperatorNeeded } from "./fencing.ts"
import { hasFailedStops, isRunning, strayOn, stuckOn } from "./stuck.ts"

/** 1 min: long enough for the other services to stop, even if a stop fails once and is retried. */
const fencingDelay = millis(60_000)

/** The member to fence, so that a service that it cannot stop runs elsewhere, and only there. */
export function condemned(node: ServiceState, now: Instant): NodeId | undefined {
  const { view, config } = node
  if (view === undefined || (config.fences ?? view.watchdogs) === undefined || !hasFailedStops(node, now))
    return undefined
  for (const service of config.services) {
    const member = strayOn(node, view, service) ?? blockerOf(node, view, service, now)
    if (member !== undefined && canBeSpared(node, view, member, service)) return member
  }
  return undefined
}

/** The member whose failed stop keeps the service down, or another one whose stop waits for it (SPEC S38). */
function blockerOf(node: ServiceState, view: View, service: ServiceConfig, now: Instant): NodeId | undefined {
  const member = stuckOn(view, service)
  if (member === undefined) return undefined
  const { services } = node.config
  const needs = needsOf(services, service.name)
  const affected = [service, ...services.filter(({ name }) => needs.includes(name))]
  const stuck = service.nodes.filter((id) => stuckOn(view, { ...service, nodes: [id] }) !== undefined)
  // A ticket that is moving or gone makes the stop no less urgent.
  const { outcomes } = planOf(hypothesisOf(node, view, now), [
    { kind: "gain-tickets", tickets: affected.map(({ ticket }) => ticket) },
    { kind: "fence", nodes: stuck },
  ])
  return affected.some((each) => !isRunning(view, each) && outcomes.get(each.name)?.kind === "starts")
    ? member
    : undefined
}

/** Whether the member can be fenced for this service, and the others then still have quorum. */
export function canBeSpared(node: ServiceState, view: View, member: NodeId, service: ServiceConfig): boolean {
  return (
    (hasDevice(node, member) || canBeReset(view, member, service)) && keepsQuorumWithout(node, view, member)
  )
}

/** `uplink` is the connection to the witness of a node that remains. */
export function keepsQuorumWithout(
  node: ServiceState,
  view: View,
  member: NodeId,
  uplink: string = node.health.uplink,
): boolean {
  const rest = view.voters.filter((voter) => voter !== member)
  const standing = siteStanding(layoutsOf(node, view), rest).kind
  return standing === "majority-alone" || (standing === "needs-witness" && uplink === "ok")
}

/** Tracks how long the member has been waiting to be fenced. */
export function condemnedFor(node: ServiceState, now: Instant): readonly TimedCondition[] {
  const member = condemned(node, now)
  return member === undefined ? [] : [condemnation(member)]
}

const condemnation = (member: NodeId): TimedCondition => ({ what: `turn-off:${member}`, wait: fencingDelay })

/** Called in each step of the coordinator while a service cannot be stopped on the member. */
export function turnOff(step: ServiceStep, member: NodeId, service: ServiceConfig): void {
  const { node, now } = step
  if (!hasOnlyStuckServices(node, member) && !hasLasted(node, condemnation(member), now)) return
  fenceNodes(step, [member])
  if (member !== node.self.id && isOperatorNeeded(node, member) && canBeReset(node.view, member, service))
    orderReset(step, member, service.name)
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
  if (view === undefined || condemned(node, step.now) !== self.id) return
  const other = view.members.find(
    (member) =>
      member !== self.id && !view.departing.includes(member) && uplinkOf(node, member) !== "failing",
  )
  if (other !== undefined) giveRoleTo(step, other)
}
