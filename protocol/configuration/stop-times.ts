/** Which stops wait for which (SPEC S38), and how long they may take by `stop_timeout_ms` (SPEC R13). */
import { type Millis, millis, type ServiceName } from "../units.ts"
import type { ServiceConfig } from "./cluster.ts"

type Stopped = Pick<ServiceConfig, "name" | "resources"> & Partial<Pick<ServiceConfig, "after" | "onlyWith">>

/** A week in ms. Timers of the host cannot wait for more than 24 days. */
const stopTimeMax = 7 * 24 * 3_600_000

/**
 * Time until all these services or clones have stopped on one node. They stop at the same time, except that
 * each waits for those that start after it (SPEC S28).
 */
export function stopTimeOf(services: readonly Stopped[]): Millis {
  const known = new Map<ServiceName, number>()
  const chainFrom = (service: Stopped): number => {
    const { name, after = [], onlyWith = [] } = service
    if (!known.has(name)) {
      // Ends the recursion if the lists form a cycle.
      known.set(name, 0)
      const later = services.filter((each) => after.includes(each.name) || onlyWith.includes(each.name))
      known.set(name, ownStopTime(service) + Math.max(0, ...later.map(chainFrom)))
    }
    return known.get(name) ?? 0
  }
  return millis(Math.min(Math.max(0, ...services.map(chainFrom)), stopTimeMax))
}

/** Each timeout counts twice: a start that is under way is undone first, and a primary is demoted first. */
function ownStopTime({ resources }: Stopped): number {
  return 2 * resources.reduce((sum, { stopTimeout }) => sum + stopTimeout, 0)
}

type Services = readonly ServiceConfig[]

/** A cache, because each step of the core asks for each service. */
const knownNeeds = new WeakMap<Services, Map<ServiceName, readonly ServiceName[]>>()

/** The services and clones that this one names in both `only_with` and `after`, and what those need. */
export function needsOf(services: Services, name: ServiceName): readonly ServiceName[] {
  const known = knownNeeds.get(services) ?? new Map<ServiceName, readonly ServiceName[]>()
  const cached = known.get(name)
  if (cached !== undefined) return cached
  knownNeeds.set(services, known.set(name, []))
  const { after = [], onlyWith = [] } = services.find((each) => each.name === name) ?? {}
  const direct = onlyWith.filter((each) => after.includes(each))
  const needs = [...new Set(direct.flatMap((each) => [each, ...needsOf(services, each)]))]
  known.set(name, needs)
  return needs
}

/** The services that must have stopped on a node before this service or clone is stopped there. */
export function dependentsOf(services: Services, name: ServiceName): readonly ServiceName[] {
  return services.map((each) => each.name).filter((each) => needsOf(services, each).includes(name))
}

/** Whether a later program of its service has failed to stop, and may need this resource (SPEC S34). */
export function isStillNeeded<Member extends { readonly isProgram: boolean }>(
  inStartOrder: readonly Member[],
  resource: Member,
  unstopped: readonly Member[],
): boolean {
  const later = inStartOrder.slice(inStartOrder.indexOf(resource) + 1)
  return resource.isProgram && later.some((each) => each.isProgram && unstopped.includes(each))
}
