/**
 * The safety grade of a service (SPEC S21): the best proof that a lost owner no longer acts, and how long a
 * takeover then takes. Computed from the configuration; `core/service/grade.ts` adds what a node knows of
 * devices.
 */

import { never } from "../assert.ts"
import { enabledFences } from "../configuration/checks/hazards.ts"
import type { ClusterConfig, ServiceConfig } from "../configuration/cluster.ts"
import type { NodeId } from "../units.ts"
import { type TakeoverBounds, takeoverBounds } from "./failover.ts"

export type GradeWord =
  | "gate"
  | "watchdog"
  | "fence-device"
  | "self-lease"
  /** Nothing proves it, so a takeover waits for an operator. */
  | "operator-only"
  /** Only one node can run the service, so no takeover happens and nothing has to be proved. */
  | "one-node"

export interface Grade {
  readonly word: GradeWord
  readonly takeover: TakeoverBounds
  /** Why the service is not healthy, and what to do. */
  readonly problem: string | undefined
}

/**
 * Cached, because the status needs it for each service every second. Configurations are immutable.
 */
const known = new WeakMap<ClusterConfig, Map<ServiceConfig, Grade>>()

export function gradeOf(config: ClusterConfig, service: ServiceConfig): Grade {
  const grades = known.get(config) ?? new Map<ServiceConfig, Grade>()
  known.set(config, grades)
  const grade = grades.get(service) ?? computedGrade(config, service)
  grades.set(service, grade)
  return grade
}

function computedGrade(config: ClusterConfig, service: ServiceConfig): Grade {
  const takeover = takeoverBounds(config, service)
  const { kind } = service.proof
  if (service.nodes.length === 1) return { word: "one-node", takeover, problem: undefined }
  switch (kind) {
    case "gate":
    case "watchdog":
    case "self-lease":
      return { word: kind, takeover, problem: undefined }
    case "operator": {
      const without = nodesWithoutDevice(config, service)
      if (without.length === 0) return { word: "fence-device", takeover, problem: undefined }
      const names = without.length === service.nodes.length ? "its nodes" : namesOf(config, without)
      return { word: "operator-only", takeover, problem: `nothing proves that ${names} stopped: ${remedy}` }
    }
    default:
      return never(kind)
  }
}

const remedy = "give it a fence device, or another proof (gate, watchdog, self-lease)"

function nodesWithoutDevice(config: ClusterConfig, { nodes }: ServiceConfig): readonly NodeId[] {
  const fences = enabledFences(config)
  return nodes.filter((id) => !fences.some((device) => device.nodes.some(({ node }) => node === id)))
}

export function namesOf({ nodes }: ClusterConfig, ids: readonly NodeId[]): string {
  return nodes
    .filter(({ id }) => ids.includes(id))
    .map(({ name }) => name)
    .join(", ")
}
