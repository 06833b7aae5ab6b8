/**
 * What a node remembers about its own instance of a service with replicas (SPEC RS). `instance.ts` acts on
 * it, and nothing is decided here.
 *
 * All of this is in memory only, and a restart may safely forget it. A restarted agent has lost the primary
 * role, so the fields marked "As primary" are void anyway. As a replica, it measures its position and
 * inspects its data anew. The lasting facts, which are the in-sync set and the marks, are stored elsewhere.
 *
 * Recordings of the agent (flight records) contain these fields, so their names are fixed. Terms:
 *
 * - The *in-sync set* lists the nodes that have every acknowledged write. The primary *waits for* them at
 *   each commit. A set is *in effect* once the driver has confirmed that commits wait for its nodes, and that
 *   those nodes have all earlier writes.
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
   * The last request for the instance's position, as a text made of the membership, the mark and the in-sync
   * set. When that text changes, the old answer no longer counts (`positions.ts`).
   */
  readonly asked: string | undefined
  /** The instance's answer to that request, until all members have it. */
  readonly position: ReplicaReport | undefined
  /**
   * The epoch of the last primary that this agent has seen open. If it has missed the latest primary, its
   * marks may be old, and the coordinator waits for more evidence before it promotes (SPEC RS37.2).
   */
  readonly seenEpoch?: string | undefined
  /** The check of this replica's data, while another node is the primary. */
  readonly inspection?: Inspection | undefined
  /** The inspection's note for the status: the replica is behind, or has writes that the primary lacks. */
  readonly finding?: InstanceNote | undefined
  /** As primary: the position at which it was promoted. */
  readonly fork?: Position | undefined
  /** As primary: the epoch in which it has opened (SPEC RS9). */
  readonly openEpoch?: string | undefined
  /** As primary: the replicas that writes have to wait for. */
  readonly waits: Waits | undefined
  /** As primary: the number of the latest set in effect, and a position that all its nodes have reached. */
  readonly proven: { readonly set: string; readonly position: Position } | undefined
  /** As primary: its current write position. */
  readonly offset: number
  /** As primary: how each replica keeps up. */
  readonly lags: ReadonlyMap<NodeId, Lag>
  /** As replica: whether it could be promoted, judging by its latest attempt to follow the primary. */
  readonly standing: Promotability | undefined
  /** As primary: the replicas that confirm its writes in time. Undefined until it reports progress. */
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

/**
 * The comparison of a replica's data with the marks (`inspection.ts`). A replica that cannot follow the
 * primary is rewound or copied anew, unless the marks show that it has acknowledged writes that the primary
 * lacks.
 */
export interface Inspection {
  /** The activation of the primary. */
  readonly epoch: string
  /** The mark that the replica must reach: the highest when it started, or when this primary became known. */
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

/**
 * What `site-watch.ts` has observed of a service with replicas at several sites. It serves only alerts and
 * the status.
 */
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
 * What a primary tells operators about its replicas:
 *
 * - `in-sync`: there is nothing to warn of.
 * - `alone`: only the primary is in sync, so no other node can take over if it fails.
 * - `too-small`: writes wait until another replica is in sync.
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
  /**
   * Since when it is overdue, and counts as confirming only because the primary may be cut off (SPEC CO6).
   */
  readonly excusedSince?: Instant | undefined
  /** When it recently stopped confirming while writes waited for it. */
  readonly failures: readonly Instant[]
}

/**
 * The order that tells the primary's instance which replicas its commits wait for. It is made from the
 * in-sync set that the members last agreed on.
 */
export interface Waits {
  /** The activation of the primary. */
  readonly epoch: string
  /** The number of the set. */
  readonly set: string
  /**
   * The set's history, a number that rises when the data goes back on purpose, as after an accepted loss.
   * Each mark carries it, so that the marks of abandoned data no longer apply.
   */
  readonly history: number | undefined
  /** The nodes that are in sync, joining or leaving, including the primary. */
  readonly nodes: readonly NodeId[]
  /**
   * Those of `nodes` that stay in the set although they do not replicate. The primary does not wait for them.
   * They miss no acknowledged write all the same, because each counts as `missing` (SPEC RS40).
   */
  readonly detached: readonly NodeId[]
  /** Those of `nodes` that are joining or leaving. Undefined if there are none. */
  readonly inTransit?: readonly NodeId[] | undefined
  /** The start waits for a replica's rewind or copy (SPEC RS43.1). */
  readonly awaitsRepair?: true | undefined
  /** How many more replicas have to be in sync before the primary acknowledges any write. */
  readonly missing: number
  /** What operators were last told about the replicas. */
  readonly company: Redundancy
  /** The control process has been given this order. */
  readonly isOrdered: boolean
  /**
   * The position that this node's data must reach when it is measured again just before its promotion. The
   * data may have been exchanged since the node was chosen (SPEC RS37.3).
   */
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
  openEpoch: undefined,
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
