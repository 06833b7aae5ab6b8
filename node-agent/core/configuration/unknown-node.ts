/** A node that sends hellos, and that this node's configuration lacks (SPEC LC32). */
import type { NodeId } from "../../../protocol/units.ts"

export interface UnknownNode {
  readonly id: NodeId
  /** The version of the configuration that it uses. */
  readonly version: number
  /** The source of its hello. Missing if a peer has that address. */
  readonly address?: string | undefined
}

/** For example `node with id 2 at 192.0.2.3`. The configuration has no name for it. */
export function unknownNodeText({
  id,
  address,
}: { readonly id: number } & Pick<UnknownNode, "address">): string {
  return `node with id ${id}${address === undefined ? "" : ` at ${address}`}`
}
