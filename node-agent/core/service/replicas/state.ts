/** What this node knows of its own instance of a service with replicas (SPEC RS). */
import type { Instant, NodeId, WallTime } from "../../../../protocol/units.ts"
import type { ToldReplica } from "../../replicated/messages.ts"
import type { InstanceDetails, Position } from "../../step/replica.ts"

export interface Instance {
  /** The latest order to follow a primary, as text. Undefined if the control process has none. */
  readonly followed: string | undefined
  /** The membership and the in-sync set for which the position was asked last. */
  readonly asked: string | undefined
  /** The answer, until all members have it. */
  readonly position: ToldReplica | undefined
  /** As primary: what it has to wait for. */
  readonly waits: Waits | undefined
  /** As primary: the latest set that is in force, and how far all its nodes have the data. */
  readonly proven: { readonly set: string; readonly position: Position } | undefined
  /** As primary: how far it is. */
  readonly offset: number
  /** As primary: how far it was, and when, for each replica. Moves on when the replica has got there. */
  readonly marks: ReadonlyMap<NodeId, { readonly offset: number; readonly at: Instant }>
  /** As primary: the replicas that confirm its writes in time. Undefined before it told its progress. */
  readonly confirming: readonly NodeId[] | undefined
  /** As primary: when it told its progress last. */
  readonly progressAt: Instant | undefined
  /** As primary: how far replicas are behind, as all members learn it. */
  readonly behind: readonly (readonly [NodeId, number])[]
  readonly details: InstanceDetails | undefined
  /** As primary: whether it was told to prepare its end, and has. */
  readonly preparation: "none" | "ordered" | "done"
}

/** What a node has seen of a service with replicas at several sites. No decision rests on it. */
export interface SiteWatch {
  /** Whether the in-sync set has nodes of several sites, and since when if this node saw that change. */
  readonly isSpread: boolean
  readonly since: WallTime | undefined
  /** As primary: since when writes wait for a node that cannot leave the set. */
  readonly stalledAt: Instant | undefined
  /** As primary: the conditions that people were told of. */
  readonly isStalled: boolean
  /** Undefined: a former primary may have told them either. */
  readonly isExposed: boolean | undefined
}

/**
 * `alone`: if the primary fails, the service waits for it. `too-small`: writes wait until another replica is
 * in sync.
 */
export type Company = "in-sync" | "alone" | "too-small"

interface Waits {
  /** The activation of the primary. */
  readonly epoch: string
  readonly set: string
  readonly nodes: readonly NodeId[]
  /** Replicas that have to be in sync before it acknowledges any write. */
  readonly missing: number
  /** What people were told of the in-sync set. */
  readonly company: Company
  readonly isOrdered: boolean
  /** How far the primary was before it was ordered to wait. */
  readonly position: Position
}

export const idle: Instance = {
  followed: undefined,
  asked: undefined,
  position: undefined,
  waits: undefined,
  proven: undefined,
  offset: 0,
  marks: new Map(),
  confirming: undefined,
  progressAt: undefined,
  behind: [],
  details: undefined,
  preparation: "none",
}
