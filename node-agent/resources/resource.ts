/**
 * Common interface of all kinds of resources. A service starts its resources in order and stops them in
 * reverse order (`service.ts`). They run in the control process, which may be slow or killed, so no right
 * depends on them.
 *
 * A verb is an async function that rejects with the reason for logs and operators. When its signal is
 * aborted, it ends as soon as possible. `test/e2e/driver-contract.test.ts` checks these rules on each kind.
 */
import type { CloneConfig, ResourceConfig } from "../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../protocol/result.ts"
import type { NodeStatus } from "../core/status.ts"
import type { Obstacle } from "../core/step/obstacle.ts"
import type { DriverContext, Right } from "./context.ts"
import type { ReplicaResource } from "./replica.ts"

/** The code that runs one kind of resource. */
export interface Driver<Config> {
  create(config: Config, context: DriverContext): Resource
  /** Takes the place of `create` for the first resource of a service with replicas (SPEC C16). */
  replica?(config: Config, context: DriverContext): ReplicaResource
  /** For `config check --resources`. Changes nothing. `config` is one of the resources of `service`. */
  checkMachine(config: Config, service: CloneConfig): Promise<MachineCheck>
}

export interface Resource {
  readonly config: ResourceConfig
  /** Must not begin after the right has ended. Succeeds if the resource already runs. */
  start(right: Right, signal: AbortSignal): Promise<void>
  /**
   * Succeeds if the resource does not run. Must continue after other failures, because a full disk must not
   * keep a service running. It is never cancelled, and must not undo a start on another node.
   */
  stop(epoch: string): Promise<void>
  /** Checks the resource without changing it. `epoch` is `neverStarted` if no start is recorded. */
  monitor(epoch: string, signal?: AbortSignal): Promise<Finding>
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
  close?(): void
}

/** The epoch of a service whose start is not recorded on this node. */
export const neverStarted = "0"

export type Finding =
  | { readonly kind: "running" }
  | { readonly kind: "stopped" }
  /** Between two states, for example while systemd starts a unit again. */
  | { readonly kind: "changing"; readonly reason: string }
  | { readonly kind: "failed"; readonly reason: string }

/** What a check of this machine finds before the cluster uses it, in words for the operator. */
export interface MachineCheck {
  /** Reasons why this machine cannot run the resource. */
  readonly problems: readonly string[]
  /** What may go wrong later. */
  readonly warnings: readonly string[]
}

/** The reason why a verb failed, or `undefined` if it succeeded. */
export function failureOf(verb: Promise<unknown>): Promise<string | undefined> {
  return verb.then(() => undefined, reasonOf)
}

/** The finding of a `monitor` that rejected. */
export function failedCheck(cause: unknown): Finding & { readonly kind: "failed" } {
  return { kind: "failed", reason: reasonOf(cause) }
}

/** For `catch`: puts the name of a step before the reason of its failure. */
export function failedIn(step: string): (cause: unknown) => never {
  return (cause) => {
    throw new Error(`${step}: ${reasonOf(cause)}`)
  }
}
