/** Services that are not what the cluster made them: strays, failed stops, manual changes (SPEC S39). */
import type { ServiceName } from "../../../../protocol/units.ts"
import type { ReportedPhase } from "../../replicated/messages.ts"
import { nameOf } from "../../step/step.ts"
import type { ServiceState } from "../state.ts"

export interface ServiceFinding {
  readonly node: string
  readonly kind: "stop-failed" | "came-back" | "active" | "not-running" | "unconfirmed"
  /** Why a stop is unconfirmed, if the node has said so. */
  readonly detail?: string
}

/** For the status. Undefined if there are none. */
export function findingsOf(node: ServiceState, service: ServiceName): readonly ServiceFinding[] | undefined {
  const findings = node.view?.members.flatMap((member) => {
    const reported = node.view?.phases.get(member)?.get(service)
    const kind = reported && findingIn(reported)
    const why = reported?.expected?.mayRun && { detail: reported.expected.detail }
    return kind === undefined ? [] : [{ node: nameOf(node, member), kind, ...why }]
  })
  return findings?.length === 0 ? undefined : findings
}

function findingIn({
  phase,
  cause,
  expected,
  failedStops = 0,
}: ReportedPhase): ServiceFinding["kind"] | undefined {
  if (cause === "left-alone") return phase === "running" ? "not-running" : "active"
  if (failedStops > 0) return phase === "stopped" ? "came-back" : "stop-failed"
  if (phase === "stopped") return expected?.mayRun ? "unconfirmed" : undefined
  if (cause === "probe-failed") return "unconfirmed"
  return cause === "found-active" ? "active" : undefined
}
