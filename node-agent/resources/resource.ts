/**
 * Common interface of all kinds of resources. A service starts its resources in order and stops them in
 * reverse order (`service.ts`). They run in the control process, which may be slow or killed, so no right
 * depends on them.
 */
import type { ResourceConfig } from "../../protocol/configuration/cluster.ts"
import type { AdjustedInstant, ServiceName } from "../../protocol/units.ts"
import type { NodeStatus } from "../core/status.ts"
import type { Obstacle } from "../core/step/obstacle.ts"
import type { NetworkInterface } from "../host/kernel/interface.ts"

export interface Resource {
  readonly config: ResourceConfig
  /** Must not begin after `deadline`. Succeeds if the resource already runs. */
  start(epoch: string, deadline: AdjustedInstant): Action
  /**
   * Succeeds if the resource does not run. Must continue after other failures, because a full disk must not
   * keep a service running.
   */
  stop(epoch: string): Action
  /** Checks the resource without changing it. `epoch` is `neverStarted` if no start is recorded. */
  monitor(epoch: string): Check
  /**
   * What keeps this node from running the resource now, and is no fault of the resource. Asked when a start
   * or a check has failed, and again until nothing is in the way. Changes nothing.
   */
  obstacle(): Promise<Obstacle | undefined>
  /**
   * An obstacle that people must hear of before a start fails. Asked with each check of a stopped resource,
   * so it starts no program and sends nothing.
   */
  standingObstacle?(): Promise<Obstacle | undefined>
  /** Called with each status of the node. */
  see?(status: NodeStatus): void
  /** Releases what this process holds for the resource. */
  close(): void
}

/** The epoch of a service whose start is not recorded on this node. */
export const neverStarted = "0"

export interface Action {
  /** Reason of the failure for logs and operators. `undefined` if the action succeeded. */
  readonly failure: Promise<string | undefined>
  /** Ends the action as soon as possible. It has then failed. */
  cancel(): void
}

export interface Check {
  readonly finding: Promise<Finding>
  cancel(): void
}

export type Finding =
  | { readonly kind: "running" }
  | { readonly kind: "stopped" }
  /** Between two states, for example while systemd starts a unit again. */
  | { readonly kind: "changing"; readonly reason: string }
  | { readonly kind: "failed"; readonly reason: string }

/** What all resources of a service share. */
export interface ResourceContext {
  readonly service: ServiceName
  readonly runtimeDirectory: string
  /** QUORUMBEAT_CLUSTER, _NODE, _SITE, _SERVICE and _LEASE_FILE. */
  readonly environment: Readonly<Record<string, string>>
  /** Set if the service is a clone. */
  readonly clone?: CloneInstance
  /** Whether the service must leave this interface (SPEC G8.6). Left out where there are no virtual IPs. */
  readonly isolation?: (on: NetworkInterface) => Obstacle | undefined
  /** Called with each line that a program of the resource prints. */
  readonly printed: (resource: string, text: string) => void
}

/** This node's place among the `count` nodes of a clone, from 0. */
export interface CloneInstance {
  readonly index: number
  readonly count: number
}

/** What a check of this machine finds before the cluster uses it, in words for the operator. */
export interface MachineCheck {
  /** Reasons why this machine cannot run the resource. */
  readonly problems: readonly string[]
  /** What may go wrong later. */
  readonly warnings: readonly string[]
}

/** An action that fails before it begins. */
export function failed(reason: string): Action {
  return { failure: Promise.resolve(reason), cancel: () => undefined }
}
