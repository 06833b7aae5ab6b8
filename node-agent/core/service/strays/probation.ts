/** Counts how often a service comes back after its stop (SPEC S39). */
import { after, millis, type ServiceName } from "../../../../protocol/units.ts"
import { report } from "../../step/notices.ts"
import type { Activation, ServiceStep } from "../state.ts"
import { setActivation } from "../transitions.ts"

/** 5 min. The interval at which a stopped resource is monitored is added (SPEC S22.4). */
const probationMin = 300_000

export function probationAfterStop(
  { node, now }: ServiceStep,
  { service, probation }: Activation,
): Activation["probation"] {
  const resources = node.config.services.find(({ name }) => name === service)?.resources ?? []
  const interval = 3 * Math.max(0, ...resources.map(({ monitorInterval }) => monitorInterval))
  return { until: after(now, millis(probationMin + interval)), relapses: probation?.relapses ?? 0 }
}

/** The service is active. If it was stopped a short time ago, that stop has failed. */
export function withRelapse(step: ServiceStep, activation: Activation): Activation {
  const { service, probation } = activation
  if (probation === undefined) return activation
  report(step, "service-stop-failed", service, `active again on ${step.node.self.name} after its stop`)
  return { ...activation, probation: { ...probation, relapses: probation.relapses + 1 } }
}

/** The service has stayed stopped, or an operator has cleaned it up. */
export function endProbation(step: ServiceStep, service: ServiceName): void {
  const activation = step.node.activations.get(service)
  if (activation?.probation === undefined) return
  if (activation.probation.relapses > 0 && activation.phase === "stopped")
    report(step, "service-cleared", service, `stopped on ${step.node.self.name}`)
  setActivation(step.node, { ...activation, probation: undefined })
}
