/**
 * Fence devices (SPEC S15): the coordinator powers off nodes that block a service.
 *
 * A device's confirmation of `off` is treated like an operator's (SPEC S5). It covers only what was known
 * when the device was called, because the node may have acted since.
 *
 * Each level of devices asks again before it acts, and gets its permit only in a step in which the
 * coordinator has quorum and still needs the node off (SPEC S40).
 */

import { outlasted } from "../../../../protocol/handover.ts"
import { after, type Instant, type Millis, millis, type NodeId, ringKey } from "../../../../protocol/units.ts"
import { announcesFencing } from "../../../../protocol/version.ts"
import { beginAct } from "../../quorum/view.ts"
import type { Message } from "../../replicated/messages.ts"
import { order, ringVersion } from "../../ring/token.ts"
import type { Vouched } from "../../step/events.ts"
import { report } from "../../step/notices.ts"
import { log, nameOf } from "../../step/step.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { expireCalls, learnCall, type ReportedCall } from "./fence-calls.ts"

/** The scope of a confirmation given now: the node's known incarnations, and the ticket epochs. */
export function vouchedNow(node: ServiceState, target: NodeId): Vouched {
  // The ordered state may know an incarnation that this node has never heard from.
  const heard = node.links.peers.get(target)?.incarnation ?? 0
  const incarnation = Math.max(heard, assignedIncarnation(node, target)) as ServiceState["incarnation"]
  const mandates = [...node.tickets.values()].map(({ ticket, epoch }) => ({ ticket, epoch }))
  return { incarnation, mandates }
}

function assignedIncarnation(node: ServiceState, id: NodeId): ServiceState["incarnation"] {
  const incarnations = node.ordered.services.map(({ assignment }) =>
    assignment?.owner === id ? assignment.incarnation : 0,
  )
  return Math.max(0, ...incarnations) as ServiceState["incarnation"]
}

export interface FenceAttempt {
  readonly node: NodeId
  readonly operation: number
  readonly outcome: "awaited" | "confirmed" | "failed"
  /** The ring of the membership that asked. */
  readonly ring: string
  readonly vouched: Vouched
  readonly failures: number
  /** When a failed attempt is repeated. */
  readonly again: Instant
  /** Why the last attempt failed. */
  readonly error: string | undefined
  /** A level that waits for its permit, which it gets once all members know of the call. */
  readonly request:
    | { readonly stage: "ready" | "announcing" | "announced"; readonly duration: Millis }
    | undefined
}

/** Time in ms for a node that booted together with this one to appear (Pacemaker: `dc-deadtime`). */
export const startupGrace = millis(20_000)

/** Silence in ms after which a starting node is treated as gone. It sends several frames in this time. */
const silentMax = millis(2_000)

/** Time in ms between two attempts on one node. It doubles up to `retryMax`. */
const retryMin = 5_000

const retryMax = 60_000

/** Whether this node can fence the target with a device. A node never fences itself. */
function isFenceable(node: ServiceState, target: NodeId): boolean {
  return target !== node.self.id && hasDevice(node, target)
}

export function hasDevice({ config }: ServiceState, target: NodeId): boolean {
  return (config.fences ?? []).some((device) => device.nodes.some(({ node }) => node === target))
}

/** Called in each step of the coordinator while these nodes block a service. */
export function fenceNodes(step: ServiceStep, targets: readonly NodeId[]): void {
  for (const target of targets) {
    if (!isFenceable(step.node, target) || isComingUp(step.node, target, step.now)) continue
    const attempt = attemptOf(step.node, target)
    if (attempt?.outcome === "awaited") permit(step, attempt)
    else if (isDue(step, target)) begin(step, target)
  }
}

export function onFenceReady(node: ServiceState, operation: number, duration: Millis): void {
  const attempt = node.fencing.find((each) => each.operation === operation)
  if (attempt !== undefined) replace(node, { ...attempt, request: { stage: "ready", duration } })
}

/** Time in ms in which the control process has to use a permit. */
const permitTime = millis(2_000)

/** The attempt is bound to this membership, because the devices act and answer only after this step. */
function permit(step: ServiceStep, attempt: FenceAttempt): void {
  const { node, now } = step
  const { request, operation } = attempt
  if (request === undefined || request.stage === "announcing") return
  const bound = { ...attempt, ring: ringOf(node), vouched: vouchedNow(node, attempt.node) }
  const isKnown = request.stage === "announced" && attempt.ring === bound.ring
  if (isKnown || ringVersion(node) < announcesFencing) {
    replace(node, { ...bound, request: undefined })
    step.effects.push({ kind: "permit-fence", operation, deadline: after(now, permitTime) })
    return
  }
  const { lease, rho } = node.config.timings
  // Members count from their receipt, which is up to two rotations of the token before the permit.
  const remaining = millis(Math.ceil(outlasted(millis(2 * lease + permitTime + request.duration), rho)))
  replace(node, { ...bound, request: { ...request, stage: "announcing" } })
  order(step, { kind: "fencing", node: attempt.node, remaining })
}

export function onCallDelivered(step: ServiceStep, call: ReportedCall): void {
  const { node } = step
  learnCall(step, call)
  const attempt = attemptOf(node, call.node)
  if (call.caller === node.self.id && call.remaining > 0 && attempt?.request?.stage === "announcing")
    replace(node, { ...attempt, request: { ...attempt.request, stage: "announced" } })
}

/** Runs after the coordinator. A request that it has not taken up has lost its reason or its right. */
export function dropFenceRequests(step: ServiceStep): void {
  const { node } = step
  for (const attempt of node.fencing) {
    const { request, operation, ring } = attempt
    if (request === undefined || (request.stage === "announcing" && ring === ringOf(node))) continue
    forget(node, attempt)
    log(step, "info", "fence-dropped", { target: nameOf(node, attempt.node) })
    step.effects.push({ kind: "permit-fence", operation, deadline: undefined })
  }
}

/** Only a confirmation ends a call early. After a failure, the device may still carry out the command. */
export function endFenceCalls(step: ServiceStep): void {
  const { node, now } = step
  expireCalls(step)
  for (const attempt of node.fencing) {
    const { outcome, node: target, operation } = attempt
    if (outcome === "failed" && isObsolete(node, attempt, now)) forget(node, attempt)
    if (outcome !== "confirmed" || node.membership.kind !== "operational") continue
    const isOpen = node.fenceCalls.some((call) => call.node === target && call.caller === node.self.id)
    if (isOpen && ringVersion(node) >= announcesFencing && beginAct(node, `fenced:${operation}`))
      order(step, { kind: "fencing", node: target, remaining: millis(0) })
  }
}

/** Whether the node has rejoined since the attempt failed, or no retry has been needed for a long time. */
function isObsolete(node: ServiceState, { node: target, ring, again }: FenceAttempt, now: Instant): boolean {
  return (ring !== ringOf(node) && node.view?.members.includes(target) === true) || now > again + retryMax
}

/** Whether an operator has to act, because the node has no fence device or an attempt has failed. */
export function isOperatorNeeded(node: ServiceState, target: NodeId): boolean {
  const failures = attemptOf(node, target)?.failures ?? 0
  return !isFenceable(node, target) || failures > 0
}

export function onFenceConfirmed(step: ServiceStep, operation: number): void {
  const { node } = step
  const attempt = node.fencing.find((each) => each.operation === operation)
  if (attempt === undefined) return
  replace(node, { ...attempt, outcome: "confirmed", failures: 0, error: undefined })
  report(step, "fence-confirmed", nameOf(node, attempt.node), "its fence device turned it off")
  // A newer membership calls the device again if it still needs the confirmation, and gets a quick answer.
  // The same applies after a member was fenced (SPEC S24).
  if (attempt.ring !== ringOf(node) || node.view?.members.includes(attempt.node) === true) return
  orderOwnCommand(step, { kind: "fence-confirm", node: attempt.node, ...attempt.vouched })
}

/** Orders a command that the coordinator gives in place of an operator. */
export function orderOwnCommand(
  step: ServiceStep,
  command: (Message & { readonly kind: "command" })["command"],
): void {
  const { node } = step
  const number = node.operator.nextNumber
  node.operator = { ...node.operator, nextNumber: number + 1 }
  order(step, { kind: "command", number, incarnation: node.incarnation, command })
}

export function onFenceFailed(step: ServiceStep, operation: number, reason: string): void {
  const { node, now } = step
  const attempt = node.fencing.find((each) => each.operation === operation)
  if (attempt === undefined) return
  const wait = Math.min(retryMin * 2 ** attempt.failures, retryMax)
  replace(node, {
    ...attempt,
    outcome: "failed",
    error: reason,
    request: undefined,
    failures: attempt.failures + 1,
    again: after(now, millis(wait)),
  })
  report(step, "fence-failed", nameOf(node, attempt.node), reason)
}

/** When attempts become due, if a service is still blocked then. */
export function nextFencing(node: ServiceState): readonly Instant[] {
  const again = node.fencing.filter((attempt) => attempt.outcome === "failed").map((attempt) => attempt.again)
  return [...again, node.fenceUnseenNodesFrom]
}

/** After a confirmation, another attempt is due only if it would vouch for more. */
function isDue({ node, now }: ServiceStep, target: NodeId): boolean {
  const vouched = vouchedNow(node, target)
  if (vouched.incarnation === 0 && now < node.fenceUnseenNodesFrom) return false
  const attempt = attemptOf(node, target)
  if (attempt === undefined) return true
  if (attempt.outcome === "failed") return attempt.again <= now
  return attempt.ring !== ringOf(node) || !isSame(attempt.vouched, vouched)
}

/**
 * Whether the node has just started and is about to join, although a membership was formed without it.
 *
 * The end of this time needs no wake-up, because the probes to the node cause steps.
 */
function isComingUp(node: ServiceState, target: NodeId, now: Instant): boolean {
  const { newSince, heard } = node.links.peers.get(target) ?? {}
  if (newSince === undefined || heard === undefined || node.peers.get(target)?.sameSite !== true) return false
  return now < after(newSince, startupGrace) && now < after(heard, silentMax)
}

/** How long a device may be called later than usual, because a member has just started. */
export function fencingDelay(node: ServiceState, now: Instant): number {
  const isNew = (id: NodeId): boolean => {
    const since = node.links.peers.get(id)?.newSince
    return since !== undefined && now < after(since, startupGrace)
  }
  return now < node.fenceUnseenNodesFrom || node.view?.members.some(isNew) ? silentMax : 0
}

function begin(step: ServiceStep, target: NodeId): void {
  const { node, now } = step
  const operation = node.nextOperation
  node.nextOperation += 1
  const { failures = 0, error } = attemptOf(node, target) ?? {}
  replace(node, {
    node: target,
    operation,
    outcome: "awaited",
    ring: ringOf(node),
    vouched: vouchedNow(node, target),
    failures,
    again: now,
    error,
    request: undefined,
  })
  if (failures === 0) report(step, "fence-needed", nameOf(node, target), "asked its fence device")
  else log(step, "info", "fence-again", { target: nameOf(node, target), failures })
  step.effects.push({ kind: "fence-node", operation, node: target })
}

function isSame(a: Vouched, b: Vouched): boolean {
  return (
    a.incarnation === b.incarnation &&
    a.mandates.length === b.mandates.length &&
    a.mandates.every(({ ticket, epoch }) =>
      b.mandates.some((each) => each.ticket === ticket && each.epoch === epoch),
    )
  )
}

function attemptOf(node: ServiceState, target: NodeId): FenceAttempt | undefined {
  return node.fencing.find((each) => each.node === target)
}

function forget(node: ServiceState, attempt: FenceAttempt): void {
  node.fencing = node.fencing.filter((each) => each !== attempt)
}

/** Keeps the newest attempt for each node. */
function replace(node: ServiceState, attempt: FenceAttempt): void {
  node.fencing = [...node.fencing.filter((each) => each.node !== attempt.node), attempt]
}

function ringOf(node: ServiceState): string {
  return node.view === undefined ? "" : ringKey(node.view.ring)
}
