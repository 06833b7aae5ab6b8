/**
 * Finds the services that absent nodes may still be running even after the members have stopped them. The
 * cluster refuses to change such a service (SPEC LC8), so `quorumbeat config apply` must know in advance.
 *
 * This file has no rule of its own: the core evaluates this node's state as it would be after the stop.
 */
import { isOver, stoppedOn } from "../../core/configuration/removed-services.ts"
import type { NodeState } from "../../core/state.ts"
import type { UnprovedStop } from "../../status/report/answer.ts"

export function unprovedStops(node: NodeState): readonly UnprovedStop[] {
  const { config, self, view } = node
  if (view === undefined) return []
  const away = config.nodes.filter(({ id, site }) => site === self.site && !view.members.includes(id))
  if (away.length === 0) return []
  const all = config.nodes.map(({ id }) => id)
  const here = stoppedOn(node, view.members)
  const everywhere = stoppedOn(node, all)
  const without = away.map(({ id, name }) => {
    return {
      name,
      state: stoppedOn(
        node,
        all.filter((each) => each !== id),
      ),
    }
  })
  return config.services.flatMap(({ name: service }) => {
    // A service that is not finished even then may be running at another site, whatever happens here.
    if (isOver(here, service) || !isOver(everywhere, service)) return []
    const open = without.filter(({ state }) => !isOver(state, service))
    return [{ service, nodes: open.map(({ name }) => name) }]
  })
}
