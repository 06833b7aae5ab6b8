/** Nodes as operators know them. */
import type { NodeId } from "../../../protocol/units.ts"
import type { ServiceState } from "./state.ts"

/** Returns the id as text if the node is no longer configured. */
export function nameOf({ config }: Pick<ServiceState, "config">, id: NodeId): string {
  return config.nodes.find((each) => each.id === id)?.name ?? String(id)
}
