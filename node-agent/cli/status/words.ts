/** Formatting of lines and numbers for `quorumbeat status`. */
import { reasonText } from "../../core/service/coordinator/reasons.ts"
import type { NodeStatus } from "../../core/status.ts"

/** Lines with one label before the first; none if there are no lines. */
export function labelled(label: string, lines: readonly string[]): readonly string[] {
  return lines.map((line, index) => `${(index === 0 ? label : "").padEnd(15)}${line}`)
}

export function duration(time: number): string {
  return time < 1_000 ? `${Math.round(time)} ms` : `${(time / 1_000).toFixed(1)} s`
}

/** Why a service does not run. The JSON keeps the released word for a missing ticket. */
export function shownReason({
  reason,
  reason_code: code,
}: Pick<NodeStatus["services"][number], "reason" | "reason_code">): string | undefined {
  return code === "no-ticket" ? reasonText({ code }) : reason
}

/** An operator has stopped the service, and only maintenance keeps it on its node (SPEC S17). */
export function isStopDeferred({ reason_code, owner, expected }: NodeStatus["services"][number]): boolean {
  return reason_code === "maintenance" && owner !== undefined && expected === false
}

export function deferredWords(service: NodeStatus["services"][number]): readonly string[] {
  return isStopDeferred(service) ? ["stops when maintenance ends"] : []
}

/** The names of nodes, or their number if there are more than `max`. */
export function listOf(names: readonly string[], max: number): string {
  return names.length > max ? `${names.length} nodes` : names.join(", ")
}
