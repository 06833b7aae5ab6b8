/**
 * Tells the host of a service's likely successor to prepare the start (SPEC S32). Every member works out for
 * itself whether it is the successor, so a hint needs no message. No right depends on a hint.
 */
import type { NodeId, ServiceName } from "../../../../protocol/units.ts"
import type { View } from "../../quorum/state.ts"
import { isInMaintenance, withCommand } from "../../replicated/apply.ts"
import type { Message } from "../../replicated/messages.ts"
import type { Assignment, OrderedState, ServiceRecord } from "../../replicated/state.ts"
import { moveOf } from "../../ticket/in-sync-sites.ts"
import { currentAssignment } from "../replicas/sets.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { targetOf } from "./candidates.ts"
import { isExpectedHere } from "./sequence.ts"

/** Called in Gather. The next membership may take longer than is left of the owner's lease. */
export function hintAccusation(step: ServiceStep, accused: NodeId): void {
  const { ordered, view } = step.node
  if (view === undefined || view.standing.kind === "minority" || !view.members.includes(accused)) return
  for (const record of ordered.services) if (record.assignment?.owner === accused) hint(step, record)
}

/** Called when a view is installed. An owner that has been gone for long is no reason for a hint. */
export function hintTakeovers(step: ServiceStep, before: View | undefined, view: View): void {
  if (view.standing.kind === "minority") return
  for (const record of step.node.ordered.services) {
    const owner = record.assignment?.owner
    if (owner === undefined || currentAssignment(record, view) !== undefined) continue
    if (before?.members.includes(owner) === true || step.now < view.activateAt) hint(step, record)
  }
}

/** Called on receipt of a message, which is a rotation before any member acts on it. */
export function hintSwitchovers(step: ServiceStep, origin: NodeId, message: Message): void {
  if (step.node.membership.kind !== "operational") return
  for (const record of movedBy(step, origin, message)) hint(step, record)
}

/** The services that are about to leave their owner because of the message. */
function movedBy({ node }: ServiceStep, origin: NodeId, message: Message): readonly ServiceRecord[] {
  const owned = (isMoved: (assignment: Assignment, service: ServiceName) => boolean) =>
    withReceivedCommands(node).services.filter(
      (each) => each.assignment && isMoved(each.assignment, each.service),
    )
  if (message.kind === "departing") return owned(({ owner }) => owner === origin)
  if (message.kind === "revoke" && message.resumes !== true)
    return owned((_, service) => service === message.service)
  if (message.kind !== "command" && message.kind !== "setting") return []
  const { command } = message
  if (command.kind === "node-standby") return owned(({ owner }) => owner === command.node)
  if (command.kind !== "service-move") return []
  return owned(({ owner }, service) => service === command.service && owner !== command.to)
}

/** A revocation may arrive before the command that caused it is delivered here. */
function withReceivedCommands({ ordered, ring }: ServiceState): OrderedState {
  return (ring?.log ?? []).reduce((state, { parsed }) => {
    const message = parsed.kind === "ok" ? parsed.value : undefined
    return message?.kind === "command" || message?.kind === "setting"
      ? withCommand(state, message.command)
      : state
  }, ordered)
}

function hint(step: ServiceStep, record: ServiceRecord): void {
  const { node, now } = step
  const { view } = node
  const from = record.assignment?.owner
  const service = node.config.services.find(({ name }) => name === record.service)
  if (view === undefined || service === undefined || from === undefined || from === node.self.id) return
  if (!isExpectedHere(node, { ...record, assignment: undefined }, now)) return
  if (isInMaintenance(node.ordered, service.name) || moveOf(node, service.ticket) !== undefined) return
  const candidacy = { service, record, view, now, planned: view.assigning, condemned: undefined }
  if (targetOf(node, candidacy) === node.self.id)
    step.effects.push({ kind: "prepare-service", service: service.name, from })
}
