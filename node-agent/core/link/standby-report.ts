/** What a site reports about the services whose ticket it does not hold (SPEC M8, S31). */
import type { NodeId, ServiceName } from "../../../protocol/units.ts"
import type { Unreadiness } from "../step/replica.ts"

export interface StandbyReport {
  /** A service that is missing is unknown. */
  readonly services: ReadonlyMap<ServiceName, Takeover>
  /** Whether the site would get the witness's vote. Undefined if there is no witness. */
  readonly witness: WitnessPath | undefined
  /** A member that cannot store its record, so the site cannot change its votes (SPEC D8). */
  readonly cannotStore?: string | undefined
  /** Members whose votes count only while the whole site is present (SPEC V12). Since 0.5.0. */
  readonly recordLost?: readonly NodeId[] | undefined
}

/** Whether the site would run the service if it had the ticket. Says nothing of votes or of data. */
export type Takeover =
  | { readonly readiness: "ready"; readonly node: NodeId }
  /** `node` would try. Undefined if even that is not known. */
  | { readonly readiness: "unknown"; readonly reason: string; readonly node?: NodeId | undefined }
  | { readonly readiness: "not-ready"; readonly reason: string; readonly cause: NotReadyCause }

/**
 * `unable`: a node has an obstacle, and no other one is eligible. `no-node`: the nodes are offline or backing
 * off. `placement-rule`: the configuration leaves no node. `prerequisite`: a service that it needs is not
 * ready. `no-fencing`: the site could run the service, but not fence the holder. `unreachable`: the site
 * would run the service, but clients could not reach it.
 */
export type NotReadyCause =
  Unreadiness["cause"] | "no-node" | "placement-rule" | "prerequisite" | "no-fencing" | "unreachable"

export function isUnreachable(takeover: Takeover): boolean {
  return takeover.readiness === "not-ready" && takeover.cause === "unreachable"
}

/** Whether the site is known not to start the service at all. */
export function staysDown(takeover: Takeover): boolean {
  return takeover.readiness === "not-ready" && !isUnreachable(takeover)
}

export type WitnessPath =
  { readonly state: "ok" } | { readonly state: "failing" | "unknown"; readonly reason: string }

/** In a heartbeat, services with the same answer share an entry. They are positions in the configuration. */
export interface StandbyEntries {
  readonly services: readonly (Takeover & { readonly of: readonly number[] })[]
  readonly witness?: WitnessPath | undefined
  readonly cannotStore?: string | undefined
  readonly recordLost?: readonly NodeId[] | undefined
}

/** `stopped`: on purpose. `maintenance`: not running, and left to the operator. `down`: it should run. */
export type HeldState = Exclude<HeldReport, "unmanaged" | "unstopped" | "pending">

/**
 * `unmanaged`: running in maintenance. Also listed as `running` for 0.3.0, so the first match counts.
 * `unstopped`: the site no longer holds the ticket, and a member has not finished the stop. Since 0.4.0.
 * `pending`: it should run, and is starting, stopping or waiting. Since 0.4.0.
 */
export const heldReports = [
  "unmanaged",
  "running",
  "stopped",
  "maintenance",
  "down",
  "unstopped",
  "pending",
] as const
export type HeldReport = (typeof heldReports)[number]

/** What a holder tells the standby sites about its services, which are positions in the configuration. */
export type HeldServices = Readonly<Partial<Record<HeldReport, readonly number[]>>>

/** A node of a standby site with a second copy of a service, which does not stop or keeps coming back. */
export interface Stray {
  readonly service: ServiceName
  readonly node: NodeId
  readonly incarnation: number
}
