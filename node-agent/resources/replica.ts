/**
 * A resource with replicas: one instance on each node of the service, at most one of them the primary (SPEC
 * RS). Every instance starts as a replica. Only `promote` makes a primary.
 *
 * The control process calls one verb at a time for each resource. The exceptions are `monitor`, `position`
 * and `progress`, and `waitFor` while `promote` waits for a failed node. A verb may be called again after a
 * failure or after the control process was killed, and must then work out what is already done. Verbs fail
 * and are cancelled like those in `resource.ts`.
 */
import type { ResourceConfig } from "../../protocol/configuration/cluster.ts"
import type { Obstacle } from "../core/step/obstacle.ts"
import type { InstanceDetails, InstanceNote, Keep, Position } from "../core/step/replica.ts"
import type { Right } from "./context.ts"
import type { Waits } from "./waits.ts"

export interface ReplicaResource {
  /**
   * Only a disk has this. The service's other resources use its data directly, so they stop before it.
   * Ends their writes that wait for another node, in such a way that no client learns of them (SPEC DR2).
   */
  releaseWrites?(): Promise<void>
  /** Starts the instance as a replica that follows no node, whatever its last role. Succeeds if it runs. */
  start(signal: AbortSignal): Promise<void>
  /** Stops the instance immediately, whatever its role. Succeeds if it is not running. */
  stop(signal: AbortSignal): Promise<void>
  /** Checks the instance without changing it. */
  monitor(signal?: AbortSignal): Promise<RoleFinding>
  /** Replicates from this primary only, or from no node. `diverged`: it has writes that the primary lacks. */
  follow(primary: Peer | undefined, signal: AbortSignal): Promise<"following" | "diverged">
  /**
   * After `diverged`: saves the diverged writes, then rewinds the data or makes a full copy. A driver that
   * finds the primary to have this data up to `markOffset` may keep only the `diverged-writes`.
   */
  rejoin(primary: Peer, signal: AbortSignal, keep: Keep, markOffset?: number): Promise<void>
  /**
   * The replication position. A replica answers once it has applied everything that it received.
   * `hasPrimary`: it is ordered to follow one, so the answer is not for the choice of the next.
   */
  position(hasPrimary?: boolean): Promise<Position>
  /**
   * Makes the primary wait for exactly these nodes before it acknowledges a write. Succeeds once this has
   * taken effect and each of them has every write acknowledged so far (SPEC RS4, RS6).
   *
   * A replica stores the list, and waits for these nodes from the moment it is promoted (SPEC RS8).
   *
   * With `missing` above 0, too few replicas are in sync, and the primary acknowledges no write at all until
   * the next call (SPEC RS11). Only PostgreSQL gets this.
   */
  waitFor(nodes: readonly Peer[], missing: number, signal: AbortSignal): Promise<void>
  /**
   * Makes this replica the primary. Must not begin after its right has expired; the right may be renewed at
   * any time. Writes the epoch into the data and succeeds once all nodes of the last `waitFor` have that
   * write. Until then it acknowledges nothing (RS9).
   *
   * Without data it creates an empty database. The caller has checked the consent to that (SPEC RS35.3).
   */
  promote(right: Right, signal: AbortSignal): Promise<void>
  /**
   * On the primary: the offset that each connected replica has flushed to disk. Polled several times a
   * second, because a node that falls behind must leave the in-sync set (SPEC RS10). Offsets are relative to
   * `epoch`, the epoch of the activation. They are 0 until the data has that epoch.
   */
  progress(epoch: string | undefined): Promise<Progress>
  /** Time in ms between calls of `progress`, for drivers where it is expensive. */
  readonly progressInterval?: number
  /** Details of the instance for the status. Called with each check. */
  details?(): Promise<InstanceDetails>
  /** The current notes for the status. Read every second, also while a verb runs. */
  notes?(): readonly InstanceNote[]
  /** What the verbs are waiting for, if the driver names that. The agent adds its own waits. */
  readonly waits?: Waits
  /** See `Resource.watchExit`. */
  watchExit?(listener: () => void): void
  /** Called before the primary stops. Does work in advance that would prolong `demote` (SPEC RS14). */
  prepare?(): Promise<void>
  /** Shuts the primary down cleanly (SPEC RS14): disconnects clients, then sends the rest to the replicas. */
  demote(signal: AbortSignal): Promise<void>
  /**
   * Returns what prevents this node from running an instance, apart from faults of the instance itself. It is
   * also the precheck, so it spawns no process.
   */
  obstacle(): Promise<Obstacle | undefined>
  /** Left out if the kind has none. Its replicas can still be restarted, by a stop and a start. */
  readonly operations?: Operations
  /** In maintenance, the checks must not undo what an operator does by hand (SPEC RS31). */
  maintain?(isOn: boolean): void
  /** Takes new values of the keys that change live (SPEC LC8). */
  configure?(config: ResourceConfig): void
  /** Releases what this process holds for the resource. The instance keeps running. */
  close?(): void
}

/** The verbs behind the commands of operators (SPEC RS31 to RS34). */
export interface Operations {
  /** Throws if the running instance is known not to start again. Changes nothing. */
  checkRestart(): Promise<void>
  /** Shuts the instance down cleanly, and starts it as a replica. A primary gets its right. */
  restart(right: Right | undefined, signal: AbortSignal): Promise<void>
  /** Promotes a primary that was restarted, in the same activation and with the same nodes to wait for. */
  reopen(right: Right, signal: AbortSignal): Promise<void>
  /** Only for a kind whose primary restarts by itself, as a replica, when one of its processes crashes. */
  readonly crash?: CrashRecovery | undefined
  /** Replaces the data with a full copy of the primary's, even if the instance does not start. */
  reinit(primary: Peer, how: Reinit, signal: AbortSignal): Promise<void>
  /** Stops the instance, so that it takes writes when it is started by hand. Returns advice on that start. */
  release(signal: AbortSignal): Promise<string>
}

/** SPEC RS32.1. */
export interface CrashRecovery {
  /** Whether such a restart is the reason why the last check found a replica. */
  isRecovering(): boolean
  /** Succeeds once `reopen` may be called. Fails if the recovery hangs, or if the crashes do not end. */
  recover(signal: AbortSignal): Promise<void>
}

/** Whether the old data stays until the copy is complete (SPEC I10), or an operator has given it up. */
export type Reinit = "beside" | "delete-first"

/** A node of the service and the address of its instance, which is never a virtual IP (SPEC RS15). */
export interface Peer {
  readonly name: string
  /** The address of the node's first link, or its WAN address if it is at another site. */
  readonly address: string
  /** The epoch of the activation in which this node receives or sends. */
  readonly epoch: string
}

export interface Progress {
  /** The offset of the primary's own data. */
  readonly offset: number
  /**
   * Becomes a high-water mark once `offset` and all awaited replicas have reached it (SPEC RS36). Their
   * `position` must then be at least this, even after a power cut. 0: nothing to mark now. A driver that
   * cannot promise this leaves it out, and a rollback of its data is not recognised.
   */
  readonly markable?: number | undefined
  /** The `identity` of its position, for the marks. */
  readonly identity?: string | undefined
  /** Only for a kind that can block writes: they are blocked, and a client's commit is waiting. */
  readonly isCommitWaiting?: boolean
  /** `applied`: how far a replica's readers see the data, where that can be less than it has stored. */
  readonly replicas: readonly { readonly name: string; readonly offset: number; readonly applied?: number }[]
}

export type RoleFinding =
  | { readonly kind: "replica" }
  | { readonly kind: "primary" }
  | { readonly kind: "stopped" }
  | { readonly kind: "failed"; readonly reason: string }
