import { linksMax } from "../frames/frame.ts"

/** Size limits of a cluster: large enough for its purpose, small enough for one token and one row. */
export const bounds = {
  /** Two full sites, or fifteen of four. */
  nodes: 64,
  /** One pass visits every node of a site, so the lease has to grow with their number (SPEC T21). */
  nodesPerSite: 30,
  /**
   * Each site has a memo of up to 16 KB in the one row in which the witness keeps all leases of a cluster.
   */
  sites: 15,
  tickets: 16,
  /** Each service has its state in every node's health entry, and the health entries share the token. */
  services: 32,
  links: linksMax,
  /** The largest jitter that a frame can carry. */
  linkFigure: 4_000,
  /** One minute, because a clock that is off by more is not synchronised at all. */
  clockLimit: 60_000,
  resources: 16,
  /** In one `ip` resource. Each has sockets of its own in the control process. */
  addresses: 64,
  /** Each member reports the result of each check to a new membership. */
  checks: 32,
  fences: 64,
  fenceLevels: 9,
  /** Enough for an incompressible file of the maximum length. The witness accepts less. */
  documentCharacters: 400_000,
  arguments: 64,
  variables: 64,
  votes: 16,
  /** Fits 32 bits on the wire. */
  version: 2 ** 32 - 1,
  nodeId: 65_535,
  /** Ten minutes. A takeover waits for four timeouts, which is then 40 minutes. */
  watchdogSeconds: 600,
  /** An hour and a day. Anything longer is probably a mistake in the unit. */
  resourceTimeout: 3_600_000,
  monitorInterval: 86_400_000,
  failures: 1_000,
  /** A month, because a longer time effectively means never. */
  placementSeconds: 2_592_000,
} as const
