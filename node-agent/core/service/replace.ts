/** Services that a new configuration adds, removes or changes (SPEC LC8). */
import { isSameService } from "../../../protocol/configuration/change/change.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { ServiceName } from "../../../protocol/units.ts"
import { report } from "../step/notices.ts"
import { unknownActivation } from "./start.ts"
import type { ServiceStep } from "./state.ts"

/**
 * Nothing is known of a new or changed service until the control process has looked. That process stops what
 * still runs of a service that was removed or changed, because it has the former configuration.
 */
export function followServices(step: ServiceStep, before: ClusterConfig): void {
  const { node, effects } = step
  const stays = (name: ServiceName): boolean =>
    before.services.some((each) => each.name === name) && isSameService(before, node.config, name)
  for (const { service, epoch, right } of node.activations.values())
    if (!stays(service) && epoch !== undefined && right !== undefined)
      effects.push({ kind: "write-lease", service, epoch, deadline: undefined })
  node.activations = new Map(
    node.config.services.map(({ name }) => {
      const known = stays(name) ? node.activations.get(name) : undefined
      return [name, known ?? unknownActivation(name)]
    }),
  )
}

/** The control process repeats such a stop by itself (SPEC H21), so people only have to hear of it. */
export function onFormerServiceTold(
  step: ServiceStep,
  service: ServiceName,
  failure: string | undefined,
): void {
  const where = `as it was before the change, on ${step.node.self.name}`
  if (failure === undefined) report(step, "service-cleared", service, `stopped ${where}`)
  else report(step, "service-stop-failed", service, `${where}: ${failure}`)
}
