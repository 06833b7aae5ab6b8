/**
 * A resource with replicas: one instance on each node of the service, at most one of them the primary (SPEC
 * RS). Every instance starts as a replica. Only `promote` makes a primary.
 *
 * The control process calls one verb at a time for each resource. Exceptions are `monitor`, `position` and
 * `progress`, and `waitFor` while `promote` waits for a node that has failed. Each verb may be called again
 * after a failure or after the control process was killed, and then has to find out by itself what is
 * already done. Verbs fail and are cancelled like those of `resource.ts`.
 */
import type { Obstacle } from "../core/step/obstacle.ts"
import type { InstanceDetails, Position } from "../core/step/replica.ts"
import type { Right } from "./context.ts"

export interface ReplicaResource {
  /** The other resources of the service use its data directly, so they end before it does (SPEC DR2). */
  readonly isDisk?: true
  /** Starts the instance as a replica that follows no node, whatever it was before. Succeeds if it runs. */
  start(signal: AbortSignal): Promise<void>
  /** Ends the instance at once, whatever its role is. Succeeds if it does not run. */
  stop(signal: AbortSignal): Promise<void>
  /** Checks the instance without changing it. */
  monitor(signal?: AbortSignal): Promise<RoleFinding>
  /** Receives from this primary only; without one from no node. `diverged`: it has what the primary lacks. */
  follow(primary: Peer | undefined, signal: AbortSignal): Promise<"following" | "diverged">
  /** After `diverged`: keeps what only this instance has, then rewinds the data or copies all of them. */
  rejoin(primary: Peer, signal: AbortSignal): Promise<void>
  /** How far the data are. A replica answers once everything that it received counts. */
  position(): Promise<Position>
  /**
   * The primary waits for exactly these nodes before it acknowledges a write. Succeeds once this is in force
   * and each of them has everything that the primary had acknowledged before (SPEC RS4, RS6).
   *
   * A replica notes the nodes, and waits for them from the moment on at which it is promoted (SPEC RS8).
   *
   * With `missing` above 0, too few replicas are in sync, and the primary acknowledges no write at all until
   * the next call (SPEC RS11). Only PostgreSQL gets this.
   */
  waitFor(nodes: readonly Peer[], missing: number, signal: AbortSignal): Promise<void>
  /**
   * Makes this replica the primary. Must not begin after the end of its right, which may be renewed at any
   * time. Writes the epoch into the data and succeeds once all nodes of the last `waitFor` have that write.
   * Until then it acknowledges nothing (RS9).
   */
  promote(right: Right, signal: AbortSignal): Promise<void>
  /**
   * Of the primary: how far the data on the disk of each replica are that receives from it now. Asked several
   * times a second, because a node that falls behind has to leave the in-sync set (SPEC RS10). Offsets are
   * those within `epoch`, the one of the activation. They are 0 until the data have it.
   */
  progress(epoch: string | undefined): Promise<Progress>
  /** Time in ms between two such questions, if they cost more than others. */
  readonly progressInterval?: number
  /** What people want to know of the instance. Asked at each check. */
  details?(): Promise<InstanceDetails>
  /** The primary is about to end. Does what would make `demote` last longer (SPEC RS14). */
  prepare?(): Promise<void>
  /** Ends the primary in order (SPEC RS14): clients first, then the rest is sent to the replicas. */
  demote(signal: AbortSignal): Promise<void>
  /** What keeps this node from running an instance now, and is no fault of the instance. */
  obstacle(): Promise<Obstacle | undefined>
  /** Releases what this process holds for the resource. The instance keeps running. */
  close?(): void
}

/** A node of the service, and where its instance is reached: never a floating address (SPEC RS15). */
export interface Peer {
  readonly name: string
  /** The address of the node's first link. Between sites, the one for the other sites. */
  readonly address: string
  /** The epoch of the activation in which this node receives or sends. */
  readonly epoch: string
}

export interface Progress {
  /** The offset of the primary's own data. */
  readonly offset: number
  readonly replicas: readonly { readonly name: string; readonly offset: number }[]
}

export type RoleFinding =
  | { readonly kind: "replica" }
  | { readonly kind: "primary" }
  | { readonly kind: "stopped" }
  | { readonly kind: "failed"; readonly reason: string }
