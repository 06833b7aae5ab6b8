/** The state of the ring key, as shown to operators (SPEC KR). */
import type { Instant, NodeId } from "../../../protocol/units.ts"
import { awaitedNodes } from "../../core/link/rotation.ts"
import type { LinksState } from "../../core/link/state.ts"
import type { RingKeys } from "../../core/step/ring-keys.ts"

export interface RingKeyStatus {
  /** The newest key that this node has: its id, and a fingerprint that does not reveal it. */
  readonly key: string
  /**
   * `accepting`: sealing with the old key. `sending`: with this key. `settled`: only this key is accepted.
   */
  readonly step: RingKeys["kind"]
  /** The state of each node, as far as this node knows. */
  readonly nodes: readonly { readonly node: string; readonly state: "lacks" | "has" | "sends" | "left-out" }[]
  /** The nodes that this node is waiting for before its next step. */
  readonly waits_for: readonly string[]
}

/** Undefined if the agent was started with several keys. */
export function ringKeyStatus(node: LinksState, now: Instant): RingKeyStatus | undefined {
  const { keys, has, sends, leftOut } = node.rotation
  if (keys === undefined) return undefined
  const stateOf = (id: NodeId) =>
    sends.includes(id) ? "sends" : has.includes(id) ? "has" : leftOut.includes(id) ? "left-out" : "lacks"
  const awaited = keys.kind === "settled" ? [] : awaitedNodes(node, now)
  const { nodes } = node.config
  return {
    key: keys.key,
    step: keys.kind,
    nodes: nodes.map(({ id, name }) => ({ node: name, state: stateOf(id) })),
    waits_for: nodes.filter(({ id }) => awaited.includes(id)).map(({ name }) => name),
  }
}
