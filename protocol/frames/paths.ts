/** How a node reaches the voters outside its site, according to its routing table (SPEC W25). */
import type { SiteId } from "../units.ts"

export type Destination = "witness" | "name-servers" | `site ${SiteId}`

/** The addresses that one path needs. A link-local address has its interface as the zone. */
export interface Path {
  readonly to: Destination
  /** The witness, its proxy or a name server. Left out if it is one of the machine's own addresses. */
  readonly server?: string | undefined
  readonly gateway?: string | undefined
  /** Left out unless it is a virtual IP. */
  readonly source?: string | undefined
}

export interface PathReport {
  /** Paths with the same destination are alternatives, and the first one is in use. */
  readonly paths: readonly Path[]
  /** The machine's own addresses, because another node's gateway need not be in the configuration. */
  readonly addresses: readonly string[]
}
