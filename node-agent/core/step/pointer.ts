/**
 * What a node reports about the pointers of a service (SPEC PT7, PT8). Nothing is decided from it. The types
 * are in this layer because events carry them.
 */
import type { NodeId } from "../../../protocol/units.ts"

/** `wrong`: the owner fails to set the pointer. `unable`: the node could not set it after a takeover. */
export type PointerState = "wrong" | "unable"

export interface PointerFailure {
  readonly pointer: string
  readonly reason: string
}

export interface PointerFault extends PointerFailure {
  readonly state: PointerState
}

/** A fault in a heartbeat. `of` is the position of the service in the configuration. */
export interface PointerEntry extends PointerFault {
  readonly of: number
  readonly node: NodeId
}
