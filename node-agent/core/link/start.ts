/** The initial state of links and sessions: no peer was heard yet. */
import { clusterTagOf } from "../../../protocol/frames/datagram.ts"
import type { Instant } from "../../../protocol/units.ts"
import { protocolVersions, type VersionRange } from "../../../protocol/version.ts"
import type { RingKeys } from "../step/ring-keys.ts"
import type { StepState } from "../step/state.ts"
import type { Cryptography } from "./cryptography.ts"
import { startRotation } from "./rotation.ts"
import { createSessions } from "./session.ts"
import { startSpares } from "./spares.ts"
import { createLinks, type LinksState } from "./state.ts"

export interface LinkOptions {
  readonly cryptography: Cryptography
  /** Ids of the ring keys. The first one is the active key. */
  readonly ringKeys: readonly number[]
  /** The same keys, if they can be changed while the agent runs (SPEC KR). */
  readonly rotating?: RingKeys | undefined
  /** 16 bytes from a cryptographic generator, drawn at each start. */
  readonly sessionNonce: Uint8Array
  /** The versions that this program speaks. Tests may reduce them. */
  readonly versions?: VersionRange
}

export function startLinks(
  { config, self, incarnation }: Pick<StepState, "config" | "self" | "incarnation">,
  { cryptography, ringKeys, rotating, sessionNonce, versions = protocolVersions }: LinkOptions,
  now: Instant,
): Required<Omit<LinksState, keyof StepState | "peers">> {
  const others = config.nodes.filter(({ id }) => id !== self.id)
  const [active = 0] = ringKeys
  return {
    sessions: createSessions({
      cluster: config.name,
      clusterTag: clusterTagOf(config.name),
      self: self.id,
      incarnation,
      nonce: sessionNonce,
      keyRing: { active, accepted: ringKeys },
      peers: others.map(({ id }) => id),
      cryptography,
      versions,
    }),
    links: { ...createLinks(self, others, now), spares: startSpares({ config, self }) },
    dropped: {},
    localHealth: 0,
    ownPaths: undefined,
    peerPaths: undefined,
    rotation: startRotation(self.id, rotating, now),
  }
}
