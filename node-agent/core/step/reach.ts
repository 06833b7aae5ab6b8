/**
 * What a node reaches over its networks (SPEC CO2). The types are in this layer because events carry them.
 */
import type { NodeId, ServiceName } from "../../../protocol/units.ts"

interface InterfaceState {
  readonly hasCarrier: boolean
  /** Whether the default gateway behind the interface answers. Undefined if there is none. */
  readonly gateway?: boolean | undefined
}

/** A member of protocol version 5 or less, and a link from 0 on which this node does not hear it. */
export interface OlderMember {
  readonly node: NodeId
  readonly link: number
}

/** What the control process finds out. */
export interface NetworkFindings {
  /** One for each network link. */
  readonly networks: readonly (InterfaceState & { readonly device: string })[]
  /** Whether the witness answers. Undefined if there is none. */
  readonly witness?: boolean | undefined
  /** The interface of each virtual IP, except for those on loopback. */
  readonly addresses: readonly { readonly service: ServiceName; readonly device: string }[]
  /** The older members that say that they reach a member or the gateway on that link. */
  readonly reaching: readonly OlderMember[]
}

/** What nodes tell each other. */
export interface Reach {
  /** `hears` lists the nodes that have just answered through the interface of that link. */
  readonly networks: readonly (InterfaceState & { readonly hears: readonly NodeId[] })[]
  readonly witness?: boolean | undefined
}
