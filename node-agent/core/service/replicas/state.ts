/**
 * What a node remembers about its own instance of a service with replicas (SPEC RS). `instance.ts` acts on
 * it.
 *
 * Nothing is decided here, and none of it has to survive a restart: a restarted agent has lost the primary
 * role, and reads the in-sync set from its disk. Flight records contain these fields, so their names are
 * fixed. Terms:
 *
 * - The *in-sync set* lists the nodes that have every acknowledged write. The primary *waits for* them at
 *   each commit. A set is *in effect* once the driver has seen that happen, and they have all earlier writes.
 * - An *activation* is one assignment of the primary role, identified by its *epoch*. The primary is *open*
 *   once all in-sync nodes have its first write.
 * - A *position* is the epoch of the last primary that wrote to the data, and an offset such as an LSN.
 * - A *mark* (high-water mark) is a position that the primary and all nodes that it waited for had on disk.
 * - The *control process* is the part of the agent that runs the database's driver.
 * - A *membership* is the group of nodes at this site that currently form a ring. Its nodes are the
 *   *members*.
 */
import type { Instant, NodeId, ServiceName, WallTime } from "../../../../protocol/units.ts"
import type { ReplicaReport } from "../../replicated/messages.ts"
import type {
  HighWaterMark,
  InstanceDetails,
  InstanceNote,
  Position,
  Promotability,
} from "../../step/replica.ts"
import { withEntry } from "../../step/step.ts"

export interface Instance {
  /** The latest order to follow a primary, as text. Undefined if the control process has none. */
  readonly followed: string | undefined
  /**
   * The membership, the mark and the in-sync set for which the position was last requested (`positions.ts`).
   */
  readonly asked: string | undefined
  /** The instance's answer to that request, until all members have it. */
  readonly position: ReplicaReport | undefined
  /** The epoch of the last primary that this agent has seen open. */
  readonly seenEpoch?: string | undefined
  /** The check of this replica's data, while another node is the primary. */
  readonly inspection?: Inspection | undefined
  /** The result of the inspection, if the members should know it. */
  readonly finding?: InstanceNote | undefined
  /** As primary: the position at which it was promoted. */
  readonly fork?: Position | undefined
  /** As primary: the replicas that writes have to wait for. */
  readonly waits: Waits | undefined
  /** As primary: the latest set in effect, and the position that all its nodes have reached. */
  readonly proven: { readonly set: string; readonly position: Position } | undefined
  /** As primary: its current write position. */
  readonly offset: number
  /** As primary: how each replica keeps up. */
  readonly lags: ReadonlyMap<NodeId, Lag>
  /** As replica: whether it could be promoted, judging by its latest attempt to follow the primary. */
  readonly standing: Promotability | undefined
  /** As primary: the replicas that confirm its writes in time. Undefined until its first report. */
  readonly confirming: readonly NodeId[] | undefined
  /**
   * As primary: those of `confirming` that have not connected yet, and still have time to. Undefined if there
   * are none.
   */
  readonly unconnected?: readonly NodeId[] | undefined
  /** As primary: when it last reported its progress. */
  readonly progressAt: Instant | undefined
  /** As primary: the replication lag of each replica, as reported to the members. */
  readonly behind: readonly (readonly [NodeId, number])[]
  /** As primary: the offset of the next high-water mark, and the time of the last. */
  readonly marking: { readonly pending: number; readonly madeAt: Instant | undefined } | undefined
  /** What the driver last reported for the status, such as the timeline. */
  readonly details: InstanceDetails | undefined
  /** The driver's findings about the instance. Missing until the control process reports some. */
  readonly notes?: readonly InstanceNote[]
  /** As primary: the state of its preparation for a switchover. */
  readonly preparation: "none" | "ordered" | "done"
  /** The control process was told that the service is in maintenance. */
  readonly isMaintained?: boolean
}

/** The comparison of a replica's data with the marks, which decides whether it may be replaced. */
export interface Inspection {
  /** The activation of the primary. */
  readonly epoch: string
  /** The highest mark when the replica started, or this primary became known. */
  readonly mark: HighWaterMark | undefined
  /**
   * The replica's position, which decides whether its data may be replaced. Undefined until the first answer.
   */
  readonly position: Position | undefined
  /** The latest answer has not reached the mark. */
  readonly isBehind: boolean
  /** When the instance last answered. Undefined while a request is open. */
  readonly answeredAt: Instant | undefined
}

/** A node's observations of a service with replicas at several sites. No decision depends on them. */
export interface SiteWatch {
  /** Whether the in-sync set has nodes of several sites, and since when if this node saw that change. */
  readonly isSpread: boolean
  readonly since: WallTime | undefined
  /** As primary: since when writes wait for a node that cannot leave the set. */
  readonly stalledAt: Instant | undefined
  /** As primary: operators were told that writes hang for that reason. */
  readonly isStalled: boolean
  /**
   * Operators were told that the service would not survive the loss of the primary's site. Undefined if
   * unknown, because a previous primary may have reported either value.
   */
  readonly isExposed: boolean | undefined
}

/**
 * `alone`: if the primary fails, the service waits for it. `too-small`: writes wait until another replica is
 * in sync.
 */
export type Redundancy = "in-sync" | "alone" | "too-small"

/** How one replica keeps up with the primary (`lag.ts`). */
export interface Lag {
  /** Offsets of the primary that the replica has yet to confirm, the oldest first. */
  readonly samples: readonly { readonly offset: number; readonly at: Instant }[]
  /** The first sample. The lag of a replica that has not reached it is unknown. */
  readonly firstOffset: number
  /** The highest offset that the replica has confirmed, or -1, and when that last rose. */
  readonly highest: number
  readonly movedAt: Instant
  readonly isConfirming: boolean
  /** When it recently stopped confirming while writes waited for it. */
  readonly failures: readonly Instant[]
}

/** The in-sync set that was last delivered to this primary, as the order that its instance gets. */
export interface Waits {
  /** The activation of the primary. */
  readonly epoch: string
  /** The number of the set. */
  readonly set: string
  /** Copied from the set into each mark. Marks of different histories cannot be compared. */
  readonly history: number | undefined
  /** The nodes that are in sync, joining or leaving, including the primary. */
  readonly nodes: readonly NodeId[]
  /** Those of `nodes` that do not replicate. The primary acknowledges nothing instead (SPEC RS40). */
  readonly detached: readonly NodeId[]
  /** How many more replicas have to be in sync before the primary acknowledges any write. */
  readonly missing: number
  /** The state of the in-sync set that was last reported to operators. */
  readonly company: Redundancy
  /** The control process has been given this order. */
  readonly isOrdered: boolean
  /** The position that this node's data must reach when it is measured just before its promotion. */
  readonly needed?: Position | undefined
  /**
   * The primary's position before it was ordered to wait. All `nodes` that replicate have it once the set is
   * in effect.
   */
  readonly position: Position
}

/** The state of an instance about which nothing is known yet. */
export const idle: Instance = {
  followed: undefined,
  asked: undefined,
  position: undefined,
  seenEpoch: undefined,
  inspection: undefined,
  finding: undefined,
  fork: undefined,
  waits: undefined,
  proven: undefined,
  offset: 0,
  lags: new Map(),
  standing: undefined,
  confirming: undefined,
  progressAt: undefined,
  behind: [],
  marking: undefined,
  details: undefined,
  preparation: "none",
}

interface WithInstances {
  replicas: ReadonlyMap<ServiceName, Instance>
}

export function instanceOf({ replicas }: WithInstances, service: ServiceName): Instance {
  return replicas.get(service) ?? idle
}

export function update(node: WithInstances, service: ServiceName, change: Partial<Instance>): void {
  node.replicas = withEntry(node.replicas, service, { ...instanceOf(node, service), ...change })
}
