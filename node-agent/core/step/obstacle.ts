/**
 * Reasons why a node currently cannot run a service, where the service is not at fault (SPEC S23). They are
 * in this layer because the host reports them in events.
 */

export const inabilities = [
  /** The control process is not connected, so the node cannot start anything. */
  "no-control",
  /** The node has no gate to fence the service, or a failed one that blocks its addresses and ports. */
  "no-gate",
  /** The service relies on the gate, and one of its programs had a socket that the gate cannot close. */
  "ungated-socket",
  /** The search for such sockets keeps failing. Only an impairment has this cause (SPEC GB2.5). */
  "unknown-sockets",
  /** A program's own network bypasses the gate. Only an impairment has this cause (SPEC GB8). */
  "ungated-network",
  /** The service relies on the gate, and the node's firewall has a flowtable. */
  "flowtable",
  /** The service relies on watchdog fencing, and the node's watchdog is not armed. */
  "no-watchdog",
  /** The interface for a virtual IP is missing, or cannot take it. */
  "no-interface",
  /** The interface for a virtual IP has no carrier. */
  "no-carrier",
  /** Another machine has the virtual IP. */
  "address-in-use",
  /** The machine has the virtual IP, and the agent did not add it. */
  "own-address",
  /** The node is cut off from the service's clients, while another node is not (SPEC CO5). */
  "isolated",
  /** The route that comes with a virtual IP would divert the traffic to another node or to the witness. */
  "captures-route",
  /** Strict reverse path filtering drops the packets that clients send to a virtual IP. */
  "rp-filter",
  /** Another program listens on a port of the service. Only a precheck has this cause (SPEC S31.6). */
  "port-taken",
  /** The node lacks a route or redirect that a start may add. Only a precheck has this cause (SPEC S31.7). */
  "no-route",
  /** A unit pulls in a mount that no stop unmounts. Only an impairment has this cause (SPEC SU8). */
  "unmanaged-mount",
  /** A container is paused, or fails its own healthcheck. Only an impairment has this cause (SPEC CT10). */
  "unhealthy-container",
  /** A minor resource does not run. Only an impairment or a precheck has these causes (SPEC MR4). */
  "preferred-failed",
  "optional-failed",
  /** A minor resource has failed to stop. Only an impairment has this cause (SPEC MR7). */
  "resource-stuck",
  /** The start of a minor resource takes long. Only an impairment has this cause (SPEC MR4). */
  "resource-starting",
  /** A command, a resource agent or a unit is missing or cannot be run. */
  "no-program",
  /** A configuration file of a resource has an error, so the agent cannot change its settings (SPEC PG31). */
  "invalid-settings",
  /** A service outside the cluster that a resource needs, such as a DNS server, is unreachable or refuses. */
  "external-service",
  /** The agent cannot write a file that it needs before it starts anything. */
  "cannot-write",
  /** The right to start the service expired before the start began. */
  "right-ended",
  /** The node does not pass a required check. Only the status has this cause (SPEC CK4). */
  "check-fails",
  /** A hazard in the configuration disables the service on all nodes (SPEC C20). */
  "disabled",
] as const

export type Inability = (typeof inabilities)[number]

export interface Obstacle {
  readonly cause: Inability
  /** Text for operators, for example `eth1 has no carrier`. */
  readonly detail: string
}

/**
 * An obstacle that a node expects without having tried a start (SPEC S31). It may be wrong, so it never
 * prevents a start.
 */
export interface ExpectedObstacle extends Obstacle {
  /** A start may still succeed: a disk may be mounted first, or only a monitor fails. */
  readonly isUncertain?: true | undefined
  /** The service runs despite it (SPEC G8.9). It is also uncertain, so that no release acts on it. */
  readonly isImpairment?: true | undefined
  /** A monitor passes, or a daemon remains, although the service was stopped here (SPEC S35.3, S35.5). */
  readonly mayRun?: true | undefined
  /** How many preferred resources the node cannot run, whatever `cause` is (SPEC MR5). Left out if none. */
  readonly lacks?: number | undefined
}

/** A member reports one impairment, and a stuck resource comes before all others. */
export function mayLackPreferred(impairment: Obstacle | undefined): boolean {
  return impairment?.cause === "preferred-failed" || impairment?.cause === "resource-stuck"
}

export function isOfMinorResource({ cause }: Obstacle): boolean {
  return cause === "preferred-failed" || cause === "optional-failed"
}

/** Why a node has no gate (SPEC G6). */
export interface GateFault {
  readonly reason: string
  /** Closed tables remain, so that no gated address or port passes any traffic. */
  readonly blocks: boolean
}

/** The only reason after which the gate is not tried again, because that could lock the other agent out. */
export const otherAgent = "another agent owns the gate of this machine"

/** Whether the gate is retried, and its reason, for operators. */
export function gateFaultText({ reason }: Pick<GateFault, "reason">): string {
  return `${reason === otherAgent ? "needs a restart" : "retrying"}: ${reason}`
}
