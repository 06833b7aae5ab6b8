/**
 * Common interface of all kinds of resources. A service starts its resources in order and stops them in
 * reverse order (`service.ts`). They run in the control process, which may be slow or killed, so no right
 * depends on them.
 *
 * A verb is an async function that rejects with a reason for logs and operators. It finishes as soon as
 * possible when its signal is aborted. `test/e2e/driver-contract.test.ts` checks these rules for each kind.
 */
import type { CloneConfig, ClusterConfig, ResourceConfig } from "../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../protocol/result.ts"
import type { Millis } from "../../protocol/units.ts"
import type { Obstacle } from "../core/step/obstacle.ts"
import type { Tracking } from "../host/programs/operation.ts"
import { NotBegun } from "../host/programs/outcome.ts"
import type { NodeStatus } from "../status/report/status.ts"
import type { DriverContext, Right } from "./context.ts"
import type { Pointer, PointerContext, Quota } from "./pointer.ts"
import type { ReplicaResource } from "./replica.ts"

/** The code that runs one kind of resource. */
export interface Driver<Config> {
  create(config: Config, context: DriverContext): Resource
  /** Used instead of `create` for the first resource of a service with replicas (SPEC C16). */
  replica?(config: Config, context: DriverContext): ReplicaResource
  /** For `config check --resources`. Changes nothing. `config` is one of the resources of `service`. */
  checkMachine(config: Config, service: CloneConfig, cluster: ClusterConfig): Promise<MachineCheck>
  /** After the last agent has exited (SPEC LC31). Returns how to make the running resource start at boot. */
  leaveRunning?(config: Config, service: CloneConfig, cluster: ClusterConfig): Promise<string>
}

/** The code for a kind whose resources are or may be pointers. */
export interface PointerDriver<Config> extends Pick<Driver<Config>, "checkMachine"> {
  pointer(config: Config, context: PointerContext): Pointer
  /** `undefined` if its provider is not known to limit requests. */
  quota(config: Config): Quota | undefined
}

export interface Resource {
  readonly config: ResourceConfig
  /** `monitor` only queries the kernel, so the checks of all such resources can run at the same moment. */
  readonly isCheckCheap?: boolean
  /** Scripts start and check it: the agent tracks their processes, and its monitor may be a health check. */
  readonly isScripted?: boolean
  /** The command of that monitor. */
  readonly monitorLine?: readonly string[]
  /** Its monitor says `changing` during a start, so other findings are not worth the whole start timeout. */
  readonly reportsTransitions?: boolean
  /** Replaces the start timeout of the configuration. */
  readonly startTimeout?: Millis | undefined
  /** Must not begin after the right has expired. Succeeds if the resource is already running. */
  start(right: Right, signal: AbortSignal, tracking?: Tracking): Promise<void>
  /** A start will probably follow. Does nothing that clients see or that would have to be undone. */
  prepare?(): Promise<void>
  /**
   * Succeeds if the resource does not run. Must continue after other failures, because a full disk must not
   * keep a service running. It is never cancelled, and must not undo a start on another node.
   */
  stop(epoch: string): Promise<void>
  /** An operator's word after a failed stop that no check can confirm. It holds until the next start. */
  confirmStopped?(): void
  /** Checks the resource without changing it. `epoch` is `neverStarted` if no start is recorded. */
  monitor(epoch: string, signal?: AbortSignal): Promise<Finding>
  /**
   * Calls `listener` when the driver sees that the resource's process has exited. The next check then comes
   * at once, and only that check decides whether the resource has failed.
   */
  watchExit?(listener: () => void): void
  /**
   * Returns what prevents this node from running the resource, apart from faults of the resource itself.
   * Called after a failed start or check, and then repeatedly until it is resolved. Changes nothing.
   */
  obstacle(): Promise<Obstacle | undefined>
  /**
   * An obstacle that operators should know about before a start fails. Called with each check of a stopped
   * resource, so it spawns no process and sends nothing.
   */
  standingObstacle?(): Promise<Obstacle | undefined>
  /**
   * The obstacle that a start would meet (SPEC S31). Called often while the resource is stopped, so it spawns
   * no process and sends nothing: what needs a program is taken from the last `monitor` or `obstacle`.
   */
  precheck(): Promise<Obstacle | undefined>
  /** A problem that the last check of the running resource found, and that is no reason to stop it. */
  impairment?(): Obstacle | undefined
  /** Why the stopped resource may not stay stopped, as of the last check. */
  remark?(): string | undefined
  /** Called repeatedly while the service is stopped here, and never during a start or stop (SPEC S43). */
  notify?(state: StandbyState, signal?: AbortSignal): Promise<void>
  /** Called with each status of the node. */
  see?(status: NodeStatus): void
  /** Takes new values of the keys that have `liveSince`. Called after each change of the configuration. */
  configure?(config: ResourceConfig): void
  /** Releases what this process holds for the resource. */
  close?(): void
}

/** keepalived's BACKUP, FAULT and STOP, named after the keys of their programs. */
export type StandbyState = "stop" | "fault" | "shutdown"

/** The epoch of a service whose start is not recorded on this node. */
export const neverStarted = "0"

export type Finding =
  | { readonly kind: "running" }
  | { readonly kind: "stopped" }
  /** In transition, for example while systemd restarts a unit. */
  | { readonly kind: "changing"; readonly reason: string }
  | { readonly kind: "failed"; readonly reason: string }

/** The result of checking this machine before the cluster uses it, as messages for the operator. */
export interface MachineCheck {
  /** Reasons why this machine cannot run the resource. */
  readonly problems: readonly string[]
  /** Problems that may occur later. */
  readonly warnings: readonly string[]
  /** Those of `warnings` for which `service add` refuses a new service. */
  readonly dangers?: readonly string[]
  /** What the agent would change: something that exists already, or a default of the file. */
  readonly changes?: readonly string[]
  /** One of `problems`, which `systemctl disable` solves. */
  readonly enabled?: { readonly unit: string; readonly problem: string }
  /** One of `warnings`: a stop may take `time` ms, which is longer than `stop_timeout_ms`. */
  readonly slowStop?: { readonly time: number; readonly warning: string }
  /** The same for a start and `start_timeout_ms`. */
  readonly slowStart?: { readonly time: number; readonly warning: string }
  /** One of `warnings`: these paths would stay behind in a failover. */
  readonly localData?: { readonly paths: readonly string[]; readonly warning: string }
  /** Omitted if the kind has no data directory, or if it could not be read. */
  readonly copy?: DataCopy
  /** Data that the cluster has not adopted yet. `conflict` is the problem if another node's `id` differs. */
  readonly data?: { readonly id: string; readonly conflict: string }
}

/** What a machine has in the data directory of a resource. Copies of one database have the same `id`. */
export type DataCopy =
  | { readonly role: "none" }
  | { readonly role: "standby" | "writable"; readonly id: string; readonly isRunning: boolean }

/** The reason why a verb failed, or `undefined` if it succeeded. */
export function failureOf(verb: Promise<unknown>): Promise<string | undefined> {
  return verb.then(() => undefined, reasonOf)
}

/** The finding of a `monitor` that rejected. */
export function failedCheck(cause: unknown): Finding & { readonly kind: "failed" } {
  return { kind: "failed", reason: reasonOf(cause) }
}

/** For `catch`: prefixes the failure reason with the name of a step. */
export function failedIn(step: string): (cause: unknown) => never {
  return (cause) => {
    const message = `${step}: ${reasonOf(cause)}`
    throw cause instanceof NotBegun ? Object.assign(cause, { message }) : new Error(message)
  }
}
