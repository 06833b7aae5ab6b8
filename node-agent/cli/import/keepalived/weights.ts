/** Works out which failures of weighted checks make keepalived elect another master. */
import { ownerPriority } from "./election.ts"
import type { Role } from "./node-file.ts"
import type { Track } from "./tracks.ts"

/** One check, as each node tracks it. */
export type Tracked = ReadonlyMap<Role, Track>

/** Each further check would double the number of combinations. */
const combinedMax = 4

export function effectivePriority(role: Role, failing: readonly Tracked[] = []): number {
  if (role.priority === ownerPriority) return ownerPriority
  const healthy = role.tracks.reduce((sum, { weight }) => sum + Math.max(0, weight), role.priority)
  const loss = failing.reduce((sum, check) => sum + Math.abs(check.get(role)?.weight ?? 0), 0)
  return Math.min(Math.max(healthy - loss, 1), ownerPriority - 1)
}

/** Whether a healthy backup takes over from a master on which these checks fail. A tie moves nothing. */
export function isDecisive(roles: readonly Role[], failing: readonly Tracked[]): boolean {
  const isPreempted = (master: Role, priority: number): boolean =>
    roles.some(
      (other) => other !== master && other.preemptDelay !== undefined && effectivePriority(other) > priority,
    )
  return roles.some(
    (master) =>
      !isPreempted(master, effectivePriority(master)) &&
      isPreempted(master, effectivePriority(master, failing)),
  )
}

/** The smallest sets of `light` checks that are decisive together. Of too many, only the whole set counts. */
export function decisiveSets(
  roles: readonly Role[],
  light: readonly Tracked[],
): readonly (readonly Tracked[])[] {
  if (light.length > combinedMax) return isDecisive(roles, light) ? [light] : []
  const sets = Array.from({ length: 2 ** light.length }, (_, bits) =>
    light.filter((_, at) => (bits >> at) % 2 === 1),
  )
  return sets.filter(
    (set) => isDecisive(roles, set) && set.every((_, at) => !isDecisive(roles, set.toSpliced(at, 1))),
  )
}

/** How `prefer` differs from a decisive weight. */
export function preferenceDifference(roles: readonly Role[], weighted: number): string {
  const differences = [
    "no failback while it fails on all nodes",
    roles.some(({ preemptDelay }) => preemptDelay === undefined) &&
      "it also moves the service to a node with nopreempt",
    roles.some(({ preemptDelay }) => preemptDelay) && "the move does not wait for preempt_delay",
    (roles.length > 2 || weighted > 1) &&
      "with failures on several nodes, the order of prefer decides instead of the sums",
  ]
  return differences.filter(Boolean).join("; ")
}

/** Whether weights that unseat no master could still choose a successor, or hold back a failback. */
export function mayReorder(roles: readonly Role[], light: readonly Tracked[]): boolean {
  // An address owner drops some weights, and turns others into 0.
  if (roles.some(({ priority }) => priority === ownerPriority)) return true
  if (roles.length <= 2 && roles.every(({ preemptDelay }) => preemptDelay === undefined)) return false
  return roles.some((role, at) =>
    roles.slice(at + 1).some((later) => effectivePriority(role, light) <= effectivePriority(later)),
  )
}
