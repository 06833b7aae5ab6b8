/** What keeps a node from running a service at the moment, and is no fault of the service (SPEC S23). */

export const inabilities = [
  /** The control process is away, so the node cannot start anything. */
  "no-control",
  /** The gate fences the service, and the node has none. */
  "no-gate",
  /** The watchdog fences the service, and that of the node is not armed. */
  "no-watchdog",
  /** The interface for a floating address is missing. */
  "no-interface",
  /** The interface for a floating address has no carrier. */
  "no-carrier",
  /** Another machine has the floating address. */
  "address-in-use",
  /** The machine has the floating address as an address of its own. */
  "own-address",
  /** The node reaches nobody on the interface for a floating address, and another node does. */
  "isolated",
  /** A program, an agent or a unit is missing, or cannot be run. */
  "no-program",
  /** A service outside the cluster that a resource needs, such as a DNS server, is unreachable or refuses. */
  "external-service",
  /** The agent cannot write a file without which it starts nothing. */
  "cannot-write",
  /** The right to start the service ended before the start began. */
  "right-ended",
  /** A hazard in the configuration disables the service on all nodes (SPEC C20). */
  "disabled",
] as const

export type Inability = (typeof inabilities)[number]

export interface Obstacle {
  readonly cause: Inability
  /** For people, for example `eth1 has no carrier`. */
  readonly detail: string
}
