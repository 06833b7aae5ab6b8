/** Remembers removed nodes, so that the witness can report one that still runs a service (SPEC W33). Pure. */

import type { NodeId } from "../../../protocol/units.ts"
import { parseSummary } from "../../../protocol/witness/summaries.ts"
import { type RemovedNode, removedNodesMax, type WitnessConfiguration } from "./configuration.ts"

export interface StrayServices {
  readonly owner: RemovedNode
  readonly services: readonly string[]
  /** The other removed nodes in the owner's membership. */
  readonly peers: readonly RemovedNode[]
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
export function strayServices(removed: readonly RemovedNode[], payload: string): readonly StrayServices[] {
  const parsed = parseSummary(payload)
  if (parsed.kind === "error") return []
  const { state, view, configuration } = parsed.value
  // Ids are reused. The summary means the first node with this id that was removed after its version.
  const withId = (id: NodeId | undefined): RemovedNode | undefined =>
    removed.findLast(({ node, version }) => node === id && version > configuration.version)
  const running = state.services.filter((service) => service.state === "running")
  return [...Map.groupBy(running, ({ owner }) => withId(owner))].flatMap(([owner, services]) => {
    if (owner === undefined) return []
    const peers = (view?.members ?? []).filter((id) => id !== owner.node).flatMap((id) => withId(id) ?? [])
    return { owner, services: services.map(({ name }) => name), peers }
  })
}
