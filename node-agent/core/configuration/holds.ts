/**
 * Services that are stopped for a change of the configuration (SPEC LC24).
 *
 * The member that received the change orders a hold on each service that the change replaces. A hold belongs
 * to the view, not to the operators' settings. It therefore cannot outlast the member or the change, and the
 * service then restarts as after any other stop.
 */
import { isSameService } from "../../../protocol/configuration/change/change.ts"
import { dependentsOf, stopTimeOf } from "../../../protocol/configuration/stop-times.ts"
import { type Millis, millis, type NodeId, type ServiceName } from "../../../protocol/units.ts"
import { completesChanges } from "../../../protocol/version.ts"
import type { View } from "../quorum/state.ts"
import { beginAct, endAct, updateView } from "../quorum/view.ts"
import { coordinatorUplink } from "../quorum/witness-state.ts"
import { isInMaintenance } from "../replicated/apply.ts"
import type { Message } from "../replicated/messages.ts"
import { order, ringVersion } from "../ring/token.ts"
import type { CommandResult } from "../step/effects.ts"
import { refused } from "../step/effects.ts"
import { isOver, stoppedOn } from "./removed-services.ts"
import type { ChangeState, ChangeStep } from "./state.ts"

/** Older members would ignore a hold, and an older coordinator would start the service again. */
export function takesHolds(node: ChangeState): boolean {
  return node.ring !== undefined && ringVersion(node) >= completesChanges
}

export function isHeld({ view }: ChangeState, name: ServiceName): boolean {
  return view?.holds?.some(({ service }) => service === name) === true
}

/**
 * Whether the owner has to stop the service. A proposal acts as a hold, because it outlasts the view of
 * the hold, and the next view may have started the service.
 */
export function stopsForChange(node: ChangeState, name: ServiceName): boolean {
  if (isHeld(node, name)) return true
  const { prepared } = node.configuration
  if (prepared === undefined || node.view?.proposed === undefined || isWitnessLost(node)) return false
  return !isSameService(node.config, prepared.config, name, node.kinds)
}

function isWitnessLost(node: ChangeState): boolean {
  return node.config.witness !== undefined && coordinatorUplink(node) === "failing"
}

/** Why stopping the service would not allow the change to proceed. Undefined if it would. */
export function refusalOfHold(node: ChangeState, view: View, name: ServiceName): CommandResult | undefined {
  if (isWitnessLost(node))
    return refused(
      "no-witness",
      `the witness does not answer, and service ${name} would stay stopped until it has registered the change`,
    )
  if (isOver(node, name)) return undefined
  for (const each of [name, ...dependentsOf(node.config.services, name)]) {
    if (isOver(node, each)) continue
    if (isInMaintenance(node.ordered, each))
      return refused("in-maintenance", `service ${each} has to stop for the change, and is in maintenance`)
    const stuck = node.config.nodes.find(({ id }) => view.phases.get(id)?.get(each)?.phase === "failed")
    if (stuck !== undefined)
      return refused("stop-failed", `${stuck.name} cannot stop service ${each}: see quorumbeat status`)
  }
  if (isOver(stoppedOn(node, view.members), name)) return undefined
  return refused(
    "not-proved",
    `service ${name} may run on a node that is offline, or at another site: see quorumbeat status, and apply the change at the site that runs it`,
  )
}

/** Added to the resources' timeouts, to allow for the ring and for a restart of the control process. */
const stopMargin = 60_000

/** The longest time that the services take to stop. */
export function stopTimeout({ config }: ChangeState, names: readonly ServiceName[]): Millis {
  const all = names.flatMap((name) => [name, ...dependentsOf(config.services, name)])
  return millis(stopTimeOf(config.services.filter(({ name }) => all.includes(name))) + stopMargin)
}

/** Releases this node's holds after it has abandoned its change. */
export function releaseHolds(step: ChangeStep, { holds = [] }: View): void {
  const { node } = step
  if (holds.some(({ origin }) => origin === node.self.id) && beginAct(node, "unhold"))
    order(step, { kind: "unhold" })
}

export function afterHold(
  { node }: ChangeStep,
  origin: NodeId,
  { service, version }: Message & { readonly kind: "hold" },
): void {
  updateView(node, ({ holds = [] }) => ({ holds: [...holds, { origin, service, version }] }))
}

export function afterUnhold({ node }: ChangeStep, origin: NodeId): void {
  if (origin === node.self.id) endAct(node, "unhold")
  updateView(node, ({ holds = [] }) => ({ holds: holds.filter((hold) => hold.origin !== origin) }))
}
