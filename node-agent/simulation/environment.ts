/** The environment of the simulated components: time, random numbers and access to the nodes. */

import type { ServiceName } from "../../protocol/units.ts"
import type { Reply } from "../../protocol/witness/summaries.ts"
import type { NodeEvent } from "../core/step/events.ts"
import type { Host, LeaseFile } from "./machine.ts"
import type { Data, Write } from "./replicas/writes.ts"

export interface Environment {
  /** True time in ms. */
  now(): number
  /** Calls `run` after `delay` ms of true time. */
  at(delay: number, run: () => void): void
  /** The same, but cancelled if the agent's process has exited by then. */
  after(host: Host, delay: number, run: () => void): void
  tell(host: Host, event: NodeEvent): void
  /** A delay with random jitter. */
  varied(delay: number): number
  readonly hooks: Hooks | undefined
}

type Grant = Reply["answers"][number] & { readonly kind: "granted" | "renewed" | "repeated" }

/** Lets tests watch what happens between the steps of the nodes. */
export interface Hooks {
  posted(host: Host, counter: number): void
  granted(host: Host, answer: Grant): void
  serviceStarted(host: Host, service: ServiceName): void
  /** The control process begins to stop the service, or to restart some of its resources. */
  serviceStopping(host: Host, service: ServiceName): void
  resourceStopping(host: Host, service: ServiceName, resource: string, stillRunning: readonly string[]): void
  /** Called before a lease file is written. Returns false if the disk refuses it. */
  acceptsLease(host: Host, service: ServiceName, lease: Pick<LeaseFile, "epoch" | "right">): boolean
  leaseWritten(host: Host, service: ServiceName): void
  /** The same right was rewritten. The node may have left the view in which it got the right. */
  leaseRewritten(host: Host, service: ServiceName): void
  promoted(host: Host, service: ServiceName): void
  /** Clients can read `data` from the new primary. */
  opened(host: Host, service: ServiceName, data: Data): void
  acknowledged(host: Host, service: ServiceName, write: Write): void
  /** A rejoin has replaced the `old` data. */
  replaced(host: Host, service: ServiceName, old: Data): void
  /** All instances have completed another round of writing, sending and confirming. */
  replicated(): void
}
