/** Services that are not what the cluster made them: strays, failed stops, manual changes (SPEC S39). */
import { after, millis, type ServiceName } from "../../../protocol/units.ts"
import type { ReportedPhase } from "../quorum/state.ts"
import { report } from "../step/notices.ts"
import { nameOf } from "../step/step.ts"
import type { Activation, ServiceState, ServiceStep } from "./state.ts"
import { setActivation } from "./transitions.ts"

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

export interface ServiceFinding {
  readonly node: string
  readonly kind: "stop-failed" | "came-back" | "active" | "not-running"
}

/** For the status. Undefined if there are none. */
export function findingsOf(node: ServiceState, service: ServiceName): readonly ServiceFinding[] | undefined {
  const findings = node.view?.members.flatMap((member) => {
    const reported = node.view?.phases.get(member)?.get(service)
    const kind = reported && findingIn(reported)
    return kind === undefined ? [] : [{ node: nameOf(node, member), kind }]
  })
  return findings?.length === 0 ? undefined : findings
}

function findingIn({ phase, cause, failedStops = 0 }: ReportedPhase): ServiceFinding["kind"] | undefined {
  if (cause === "left-alone") return phase === "running" ? "not-running" : "active"
  if (failedStops > 0) return phase === "stopped" ? "came-back" : "stop-failed"
  return cause === "found-active" && phase !== "stopped" ? "active" : undefined
}
