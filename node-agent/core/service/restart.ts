/**
 * Restarts a failed resource and those after it, without moving the service (SPEC S10).
 *
 * This happens only where the coordinator would restart the whole service on this node immediately. Failure
 * limits and node selection are therefore the same as after a stop.
 */

import { restartsResources } from "../../../protocol/version.ts"
import { beginAct, endAct } from "../quorum/view.ts"
import { applyOrdered, failuresOn } from "../replicated/apply.ts"
import type { Message } from "../replicated/messages.ts"
import type { OrderedState } from "../replicated/state.ts"
import { order, ringVersion } from "../ring/token.ts"
import type { NodeEvent } from "../step/events.ts"
import { report } from "../step/notices.ts"
import { log, withEntry } from "../step/step.ts"
import { isNeeded, takeOperation } from "./activations.ts"
import { mayRestartAtOnce } from "./coordinator/failures.ts"
import { placementOf } from "./coordinator/round.ts"
import type { Activation, ServiceState, ServiceStep } from "./state.ts"
import { enter, knownOf, setActivation } from "./transitions.ts"

type Died = NodeEvent & { readonly kind: "service-died" }

/** Returns false, and does nothing, if the service has to stop. */
export function restartFrom(step: ServiceStep, activation: Activation, died: Died): boolean {
  const { node } = step
  const { service, right } = activation
  if (activation.phase !== "running" || right === undefined || died.obstacle !== undefined) return false
  if (isNeeded(node, service)) return false
  const count = countIfRestarted(step, activation, died)
  if (count === undefined) return false
  const { epoch } = activation
  const operation = takeOperation(node)
  report(step, "service-failed", service, died.reason)
  const known = { ...knownOf(activation), failuresHere: count, cause: undefined }
  enter(node, activation, "restart", { ...known, epoch, phase: "starting", operation })
  const { resource: from } = died
  step.effects.push({ kind: "start-service", operation, service, epoch, deadline: right.deadline, from })
  log(step, "info", "service-restarting", { service, epoch, from })
  return true
}

/** The failure count on this node, including this failure. Undefined if there is no immediate restart. */
function countIfRestarted(
  { node, now }: ServiceStep,
  { service: name, epoch, failuresHere }: Activation,
  { resource, reason }: Died,
): number | undefined {
  const { self, view, ordered } = node
  const service = node.config.services.find((each) => each.name === name)
  if (service === undefined || service.replicas === true || view === undefined) return undefined
  // The members have to know of each failure before the next one is judged.
  if (failuresHere !== undefined || ringVersion(node) < restartsResources) return undefined
  const assignment = ordered.services.find((each) => each.service === name)?.assignment
  if (node.control === "absent" || assignment?.epoch !== epoch || assignment?.revoked !== false)
    return undefined
  const stopped = { kind: "phase", service: name, phase: "stopped", epoch, reason } as const
  const after = applyOrdered(
    ordered,
    { ...stopped, failed: true, resource },
    { ...ordered.number, origin: self.id, site: self.site },
  )
  const count = failuresHereIn(after, node, name)
  if (!mayRestartAtOnce(node, name, resource, count)) return undefined
  const ownPhases = withEntry(view.phases.get(self.id) ?? new Map(), name, stopped)
  const phases = withEntry(view.phases, self.id, ownPhases)
  const placement = placementOf({ ...node, ordered: after, view: { ...view, phases } }, service, now)
  return placement.kind === "assign" && placement.node === self.id ? count : undefined
}

function failuresHereIn(ordered: OrderedState, { self }: ServiceState, name: string): number {
  const record = ordered.services.find(({ service }) => service === name)
  return record === undefined ? 0 : failuresOn(record, self.id)
}

/** Orders the report of a failure that the members do not know yet. */
export function sendFailure(step: ServiceStep, { service, failuresHere: count }: Activation): void {
  if (count === undefined || !beginAct(step.node, `failure:${service}`)) return
  order(step, { kind: "failure", service, count })
}

export function afterFailure(
  { node }: ServiceStep,
  origin: number,
  { service }: Message & { readonly kind: "failure" },
): void {
  const activation = node.activations.get(service)
  if (origin !== node.self.id || activation === undefined) return
  endAct(node, `failure:${service}`)
  setActivation(node, { ...activation, failuresHere: undefined })
}
