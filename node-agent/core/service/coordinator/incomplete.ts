/**
 * Ranks the members by the preferred resources that they cannot run (SPEC MR5). This excludes no member, and
 * a service does not go round in circles, because a member remembers what has failed there (MR6).
 */
import { isMinor } from "../../../../protocol/configuration/services.ts"
import type { NodeId, ServiceName } from "../../../../protocol/units.ts"
import type { View } from "../../quorum/state.ts"
import { updateView } from "../../quorum/view.ts"
import type { ExpectedObstacle } from "../../step/obstacle.ts"
import { withEntry } from "../../step/step.ts"
import type { ServiceInView } from "../replicas/candidates.ts"
import type { ServiceStep } from "../state.ts"
import type { Exclusion } from "./reasons.ts"

export function lacksOn({ service, view }: ServiceInView, member: NodeId): number {
  return view.phases.get(member)?.get(service.name)?.expected?.lacks ?? 0
}

/** Never empty unless `members` is. */
export function mostComplete(placing: ServiceInView, members: readonly NodeId[]): readonly NodeId[] {
  const least = Math.min(...members.map((member) => lacksOn(placing, member)))
  return members.filter((member) => lacksOn(placing, member) === least)
}

/** Why minor resources speak against a move that the service does not need (SPEC MR5, MR7). */
export function minorObstacle(placing: ServiceInView, member: NodeId): Exclusion | undefined {
  const { service, record, view } = placing
  const owner = record.assignment?.owner
  if (owner === undefined) return undefined
  if (hasStuckResource(view, service.name, owner)) return { code: "owner-stuck" }
  const lacksMore = lacksOn(placing, member) > lacksOn(placing, owner)
  return lacksMore ? { code: "lacks-resource", service: service.name } : undefined
}

export function hasStuckResource({ phases }: View, service: ServiceName, owner: NodeId): boolean {
  return phases.get(owner)?.get(service)?.expected?.cause === "resource-stuck"
}

/**
 * After a cleanup, the owner tries its resources again first. All members drop its count at once, because a
 * standby that reports sooner than the owner would otherwise get the service.
 */
export function retryMinorResources({ node, effects }: ServiceStep, name: ServiceName): void {
  if (!node.config.services.some((each) => each.name === name && each.resources.some(isMinor))) return
  effects.push({ kind: "clean-up-service", service: name })
  const own = node.expectedObstacles?.get(name)
  if (node.expectedObstacles !== undefined && own?.isImpairment)
    node.expectedObstacles = withEntry(node.expectedObstacles, name, withoutCount(own))
  for (const [member, all] of node.view?.phases ?? []) {
    const reported = all.get(name)
    if (!reported?.expected?.isImpairment) continue
    const changed = withEntry(all, name, { ...reported, expected: withoutCount(reported.expected) })
    updateView(node, ({ phases }) => ({ phases: withEntry(phases, member, changed) }))
  }
}

function withoutCount({ lacks: _, ...expected }: ExpectedObstacle): ExpectedObstacle {
  return expected
}
