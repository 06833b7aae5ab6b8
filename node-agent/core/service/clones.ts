/**
 * Clones: services that run on each of their nodes at once (SPEC S29), for example a proxy.
 *
 * Clones need no right and have no owner, so nothing here waits for the ring. Members report where each clone
 * runs, because other services may be restricted to those nodes.
 */
import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { millis, type NodeId, type ServiceName } from "../../../protocol/units.ts"
import type { View } from "../quorum/state.ts"
import { beginAct } from "../quorum/view.ts"
import { isInStandby } from "../replicated/apply.ts"
import type { Phase } from "../replicated/state.ts"
import { order } from "../ring/token.ts"
import type { CloneOrder } from "../step/effects.ts"
import type { NodeEvent } from "../step/events.ts"
import { report } from "../step/notices.ts"
import { withEntry } from "../step/step.ts"
import type { TimedCondition } from "./since.ts"
import type { ServiceState, ServiceStep } from "./state.ts"

export interface Clone {
  /** The latest order. Undefined if the control process has none. */
  readonly ordered: CloneOrder | undefined
  /** Undefined until the control process has probed the clone. */
  readonly runs: boolean | undefined
  readonly stop?: "stopping" | "failed" | undefined
  readonly reason: string
}

const unknown: Clone = { ordered: undefined, runs: undefined, stop: undefined, reason: "" }

/** Called in each step. */
export function driveClones(step: ServiceStep): void {
  const { node } = step
  for (const { name, nodes } of node.config.clones ?? []) {
    if (!nodes.includes(node.self.id)) continue
    const clone = node.clones.get(name) ?? unknown
    const wanted = orderFor(node, name)
    if (node.control === "present" && clone.ordered !== wanted) {
      node.clones = withEntry(node.clones, name, { ...clone, ordered: wanted })
      step.effects.push({ kind: "keep-clone", service: name, order: wanted })
    }
    tell(step, name, clone)
  }
}

/** In standby, a clone stops after the services that need it (SPEC S28). */
function orderFor({ ordered, self, config, activations }: ServiceState, clone: ServiceName): CloneOrder {
  if (ordered.maintenance === true) return "leave"
  if (!isInStandby(ordered, self.id)) return "run"
  const isNeeded = config.services.some(
    ({ name, onlyWith }) => onlyWith?.includes(clone) && activations.get(name)?.phase !== "stopped",
  )
  return isNeeded ? "run" : "stop"
}

function tell(step: ServiceStep, service: ServiceName, { runs, stop, reason }: Clone): void {
  const { node } = step
  if (runs === undefined || node.membership.kind !== "operational" || node.view === undefined) return
  const phase = stop ?? phaseOf(runs)
  const known = node.view.phases.get(node.self.id)?.get(service)
  const shortReason = reason.slice(0, 80)
  if (known?.phase === phase && known.reason === shortReason) return
  if (!beginAct(node, `phase:${service}:${phase}:`)) return
  order(step, { kind: "phase", service, phase, epoch: undefined, failed: false, reason: shortReason })
}

const phaseOf = (runs: boolean | undefined): Phase => (runs === true ? "running" : "stopped")

export interface CloneStatus {
  readonly name: string
  /** One for each of its nodes in the membership. Other sites do not report their clones. */
  readonly instances: readonly {
    readonly node: string
    readonly state: "running" | "stopped" | "stopping" | "failed"
    /** A running instance has a reason only while it restarts a resource (SPEC S29.5). */
    readonly reason: string
    /** Neither the node's standby nor maintenance keeps it from running. */
    readonly expected: boolean
  }[]
}

/** Undefined if there are none. */
export function clonesStatus({ config, ordered, view }: ServiceState): readonly CloneStatus[] | undefined {
  return config.clones?.map(({ name, nodes }) => ({
    name,
    instances: config.nodes.flatMap(({ id, name: node }) => {
      if (!nodes.includes(id) || view?.members.includes(id) !== true) return []
      const reported = view.phases.get(id)?.get(name)
      const expected = !isInStandby(ordered, id) && ordered.maintenance !== true
      const reason = reported?.reason ?? ""
      const state = (["running", "stopping", "failed"] as const).find((each) => each === reported?.phase)
      return [{ node, state: state ?? "stopped", reason, expected }]
    }),
  }))
}

/** For the report to a new membership, so that a takeover needs no further message. */
export function clonePhases({ config, clones }: ServiceState) {
  return (config.clones ?? []).map(({ name }) => {
    const { runs, stop, reason } = clones.get(name) ?? unknown
    return { service: name, phase: stop ?? phaseOf(runs), epoch: null, reason: reason.slice(0, 80) }
  })
}

export function onCloneReport(
  step: ServiceStep,
  reported: NodeEvent & { readonly kind: "clone-told" },
): void {
  const { node } = step
  const { service, runs, stop, reason } = reported
  const before = node.clones.get(service) ?? unknown
  node.clones = withEntry(node.clones, service, { ...before, runs, stop, reason })
  const where = `on ${node.self.name}`
  if (stop === "failed") report(step, "service-stop-failed", service, `${where}: ${reason}`)
  else if (before.stop === "failed") report(step, "service-cleared", service, `${where}: it has stopped`)
  if (before.runs === undefined || before.runs === runs || before.ordered !== "run") return
  if (runs) report(step, "service-able", service, where)
  else report(step, "service-unable", service, `${where}: ${reason}`)
}

/** A new control process, or one with a new configuration, gets all orders again. */
export function repeatCloneOrders(node: ServiceState): void {
  node.clones = new Map([...node.clones].map(([name, clone]) => [name, { ...clone, ordered: undefined }]))
}

/** Grace period before a service is reported as down for a missing companion. Clones take time to start. */
const startedWithin = millis(20_000)

/** Services that wait because one of their companions runs on no member. */
export function awaitedCompanions(node: ServiceState): readonly TimedCondition[] {
  return node.config.services.flatMap((service) => awaitedCompanion(node, service) ?? [])
}

export function awaitedCompanion(
  { ordered, view }: ServiceState,
  service: ServiceConfig,
): TimedCondition | undefined {
  if (service.onlyWith === undefined || view === undefined) return undefined
  if (ordered.services.find((each) => each.service === service.name)?.assignment !== undefined)
    return undefined
  if (view.members.some((member) => missingOn(service, view, member) === undefined)) return undefined
  return { what: `companion:${service.name}`, wait: startedWithin }
}

/** A service or clone that this service must be colocated with, and that is not running on the member. */
export function missingOn(
  { onlyWith = [] }: ServiceConfig,
  { phases }: View,
  member: NodeId,
): ServiceName | undefined {
  return onlyWith.find((name) => phases.get(member)?.get(name)?.phase !== "running")
}

/**
 * A service in `only_with` that runs on another node than `owner` (SPEC S30.4). One that runs nowhere, or is
 * a clone, is reported by itself.
 */
export function distantCompanion(
  { ordered, view, sites }: ServiceState,
  { onlyWith = [] }: ServiceConfig,
  owner: NodeId,
): ServiceName | undefined {
  return onlyWith.find((name) => {
    const record = ordered.services.find(({ service }) => service === name)
    const other = record?.assignment?.owner
    if (other !== undefined) return other !== owner && view?.phases.get(other)?.get(name)?.phase === "running"
    return (
      record !== undefined && [...sites.values()].some(({ silent, active }) => !silent && active.has(name))
    )
  })
}
