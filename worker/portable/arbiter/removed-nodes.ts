/** Remembers removed nodes, so that the witness can report one that still runs a service (SPEC W33). Pure. */

import { parseSummary } from "../../../protocol/witness/summaries.ts"
import { type RemovedNode, removedNodesMax, type WitnessConfiguration } from "./configuration.ts"

export interface StrayService {
  readonly service: string
  readonly owner: RemovedNode
}

/**
 * `next` with the nodes that it and earlier versions have removed, the latest first. A node that only has a
 * new key is not among them, because it signs with the old key until it has the new version.
 */
export function withRemovedNodes(
  stored: WitnessConfiguration | undefined,
  next: WitnessConfiguration,
): WitnessConfiguration {
  const gone = (stored?.nodes ?? [])
    .filter((old) => !next.nodes.some(({ node, name }) => node === old.node && name === old.name))
    .map(({ node, name, public_key }) => ({ node, name, public_key, version: next.version }))
  const removed = [...gone, ...(stored?.removed_nodes ?? [])]
    .filter((old) => !next.nodes.some(({ public_key }) => public_key === old.public_key))
    .slice(0, removedNodesMax)
  return { ...next, removed_nodes: removed.length === 0 ? undefined : removed }
}

/** The services that run on removed nodes, according to a summary that one of those nodes has signed. */
export function strayServices(removed: readonly RemovedNode[], payload: string): readonly StrayService[] {
  const parsed = parseSummary(payload)
  if (parsed.kind === "error") return []
  const summary = parsed.value
  return summary.state.services.flatMap(({ name, state, owner: id }) => {
    // Ids are reused. The summary means the first node with this id that was removed after its version.
    const owner = removed.findLast(
      ({ node, version }) => node === id && version > summary.configuration.version,
    )
    return state === "running" && owner !== undefined ? [{ service: name, owner }] : []
  })
}
