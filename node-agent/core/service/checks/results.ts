/**
 * What the members' health checks say about the nodes of a service (SPEC CK4, CK5). Pure.
 *
 * A check without a result is pending. It counts as failed for a node that would get the service, and as
 * passed for the node that has it.
 */
import type { ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { type Millis, millis, type NodeId } from "../../../../protocol/units.ts"
import type { View } from "../../quorum/state.ts"
import type { CheckExclusion } from "../coordinator/reasons.ts"
import { checksOf } from "./runs.ts"

/** Undefined while the check is pending. */
export function passesOn({ checks }: View, member: NodeId, check: string): boolean | undefined {
  return checks?.get(member)?.get(check)?.passes
}

/** The first of these checks that fails on the member, or else the first that is pending. */
export function unpassedOn(
  view: View,
  member: NodeId,
  checks: readonly string[] = [],
): CheckExclusion | undefined {
  const failing = checks.find((check) => passesOn(view, member, check) === false)
  if (failing !== undefined) return { code: "check-fails", check: failing }
  const pending = checks.find((check) => passesOn(view, member, check) === undefined)
  return pending === undefined ? undefined : { code: "check-pending", check: pending }
}

/** The members that do best in the preferred checks. Each check selects among those that are left. */
export function bestOf({ prefer = [] }: ServiceConfig, view: View, members: readonly NodeId[]) {
  return prefer.reduce((left, check) => {
    const passing = left.filter((member) => passesOn(view, member, check) === true)
    return passing.length > 0 ? passing : left
  }, members)
}

/** The first preferred check in which the two differ, if the member passes it and the owner fails it. */
export function advantageOver(
  { prefer = [] }: ServiceConfig,
  view: View,
  member: NodeId,
  owner: NodeId,
): string | undefined {
  const passes = (check: string) => passesOn(view, member, check) === true
  const decisive = prefer.find((check) => passes(check) !== (passesOn(view, owner, check) ?? true))
  return decisive !== undefined && passes(decisive) ? decisive : undefined
}

/** In ms: for starting a program on a busy machine, and for the delivery of its result. */
const slack = 1_000

/** Nodes run a check at different moments, so they notice one event up to this far apart (SPEC CK6). */
export function settleTime({ checks = [] }: ClusterConfig, names: readonly string[]): Millis {
  const periods = checks.flatMap(({ name, interval, timeout }) =>
    names.includes(name) ? [interval, timeout] : [],
  )
  return millis(Math.max(0, ...periods) + slack)
}

/** How long these checks may wait for the first runs of the checks that they follow (SPEC CK13.1). */
export function sourceTime(config: ClusterConfig, names: readonly string[]): Millis {
  const named = (wanted: readonly string[]) =>
    (config.checks ?? []).filter(({ name }) => wanted.includes(name))
  const sources = named(named(names).flatMap(({ anyOf, stoppedBy = [] }) => anyOf ?? stoppedBy))
  return millis(Math.max(0, ...sources.map(({ name, timeout }) => timeout + sourceTime(config, [name]))))
}

export function hasChecks(service: ServiceConfig): boolean {
  return service.prefer !== undefined || service.require !== undefined
}

/** Like `unpassedOn`, for all checks of the service. */
export function flawOn(service: ServiceConfig, view: View, member: NodeId): CheckExclusion | undefined {
  return hasChecks(service) ? unpassedOn(view, member, checksOf(service)) : undefined
}
