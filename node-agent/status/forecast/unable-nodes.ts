/** The members that cannot run a service or a part of it, as the status lists them (SPEC S23, S31, MR5). */
import type { ServiceName } from "../../../protocol/units.ts"
import { expectedObstacleIn, obstacleIn } from "../../core/replicated/cause.ts"
import { checkObstacle } from "../../core/service/checks/status.ts"
import type { ServiceState } from "../../core/service/state.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import { nameOf } from "../../core/step/step.ts"

export interface AbilityStatus {
  /** Nodes that are unable to run the service at the moment, through no fault of the service. */
  readonly unable: readonly UnableNode[]
  /** Members that cannot run all its preferred resources. Left out if there are none. */
  readonly incomplete?: readonly IncompleteNode[] | undefined
}

export function abilityStatus(node: ServiceState, name: ServiceName): AbilityStatus {
  return { unable: unableNodes(node, name), incomplete: incompleteNodes(node, name) }
}

interface UnableNode {
  readonly node: string
  readonly cause: string
  readonly detail: string
  /** A precheck found it. The node still tries if no other one is eligible. */
  readonly expected?: true
}

function unableNodes(node: ServiceState, name: ServiceName): readonly UnableNode[] {
  const service = node.config.services.find((each) => each.name === name)
  return [...(node.view?.phases ?? [])].flatMap(([member, phases]) => {
    const reported = phases.get(name)
    const obstacle = reported?.phase === "stopped" ? expectedObstacleIn(reported) : undefined
    if (reported === undefined || service?.nodes.includes(member) !== true) return []
    const expected = obstacleIn(reported) === undefined && { expected: true as const }
    const found = obstacle ? { ...obstacle, ...expected } : checkObstacle(node, service, member)
    return found === undefined ? [] : [{ node: nameOf(node, member), ...found }]
  })
}

interface IncompleteNode extends Obstacle {
  readonly node: string
  /** How many preferred resources it cannot run. */
  readonly lacks: number
}

/** Undefined if there are none. */
function incompleteNodes(node: ServiceState, name: ServiceName): readonly IncompleteNode[] | undefined {
  const found = [...(node.view?.phases ?? [])].flatMap(([member, phases]) => {
    const expected = phases.get(name)?.expected
    if (expected?.lacks === undefined) return []
    const { cause, detail, lacks } = expected
    return [{ node: nameOf(node, member), cause, detail, lacks }]
  })
  return found.length === 0 ? undefined : found
}
