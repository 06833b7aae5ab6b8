/**
 * Messages between the real-time process and its control process: one JSON value per line over a socket pair
 * (descriptor 3 of the control process).
 *
 * Both run the same program, so an unreadable line means that the other side is broken, and the connection is
 * closed. Instants are readings of CLOCK_MONOTONIC, which both processes can read.
 */

import type { ClusterConfig, UdpAddress } from "../../protocol/configuration/cluster.ts"
import type { AdjustedInstant, Instant, NodeId, WallTime } from "../../protocol/units.ts"
import type { CommandResult, LogFields, LogLevel } from "../core/step/effects.ts"
import type { NodeEvent, OperatorCommand } from "../core/step/events.ts"
import type { Discoverable } from "../host/joining/discovery/messages.ts"
import type { HostEffect } from "../host/kernel/clock.ts"
import type { UnprovedStop } from "../status/report/answer.ts"
import type { HostStatus } from "../status/report/host-status.ts"
import type { NodeStatus } from "../status/report/status.ts"

/** The first message to the control process. */
export interface ControlSetup {
  readonly config: ClusterConfig
  /** The document of `config`, with the text of its file. */
  readonly document: string
  readonly configFile: string
  readonly self: NodeId
  readonly runtimeDirectory: string
  readonly stateDirectory: string
  readonly nodeKeyFile: string
  /** The key for sending comes first. */
  readonly ringKeyFiles: readonly string[]
  /** One for each ring key. New primaries use the first one (SPEC PG5). */
  readonly replicationPasswords: readonly string[]
  /** Certificates of the private CA that signed the witness's certificate, if there is one. */
  readonly witnessAuthorityFile: string | undefined
  /** Alert rules for direct paging. `undefined` if this node does not page. */
  readonly alertsFile: string | undefined
  /** Programs to run on changes. */
  readonly hooks: readonly string[]
  readonly logLevel: LogLevel
  readonly traceFile: string | undefined
  /** The address to serve metrics on. `undefined` if metrics are off. */
  readonly metrics: UdpAddress | undefined
  readonly discoverable: Discoverable
}

/** Effects that the control process carries out. */
export type ControlEffect = Extract<
  HostEffect,
  {
    kind:
      | "post-summary"
      | "prepare-service"
      | "start-service"
      | "drain-service"
      | "stop-service"
      | "replicate"
      | "keep-clone"
      | "look-at-service"
      | "clean-up-service"
      | "probe-networks"
      | "fence-node"
      | "permit-fence"
      | "answer-question"
  }
>

/** Events that the control process reports. */
export type ControlEvent = Extract<
  NodeEvent,
  {
    kind:
      | "witness-replied"
      | "witness-failed"
      | "uplink-checked"
      | "certificate-checked"
      | "problems-changed"
      | "paths-checked"
      | "network-probe-ready"
      | "networks-probed"
      | "control-connected"
      | "stop-requested"
      | "service-started"
      | "service-start-failed"
      | "service-drained"
      | "service-stopped"
      | "service-stop-failed"
      | "former-service-told"
      | "old-services-stopped"
      | "service-died"
      | "service-looked-at"
      | "service-prechecked"
      | "pointers-checked"
      | "reachability-checked"
      | "replica-told"
      | "clone-told"
      | "check-ran"
      | "service-found"
      | "service-as-expected"
      | "fence-ready"
      | "fence-confirmed"
      | "fence-failed"
      | "fence-device-checked"
      | "file-unusable"
      | "health-port-unbound"
      | "file-compared"
      | "question-answered"
      | "machine-checked"
      | "firewall-checked"
      | "watchdog-checked"
  }
>

export interface LogLine {
  readonly at: WallTime
  readonly level: LogLevel
  readonly event: string
  readonly fields: LogFields
}

/** The node's state, as the changes since the last report to this control process. */
export interface StateReport {
  readonly kind: "state"
  readonly at: AdjustedInstant
  /** The same instant on the clock of the core. */
  readonly now: Instant
  readonly changes: string
  readonly host: HostStatus
}

/** What the control process makes of a `StateReport`. */
export interface StatusReport {
  /** When the status was last known to be true. */
  readonly at: AdjustedInstant
  readonly status: NodeStatus
  readonly host: HostStatus
  readonly unprovedStops: () => readonly UnprovedStop[]
}

/** Reports are dropped and counted if the control process does not keep up. */
export type Report =
  | { readonly kind: "log"; readonly line: LogLine }
  /** One or more lines, without the last line break. */
  | { readonly kind: "trace"; readonly line: string }

export type ToControl =
  | { readonly kind: "setup"; readonly setup: ControlSetup }
  | { readonly kind: "effect"; readonly effect: ControlEffect }
  | { readonly kind: "reconfigure"; readonly config: ClusterConfig; readonly document: string }
  /** As in the setup. */
  | { readonly kind: "passwords-changed"; readonly replicationPasswords: readonly string[] }
  | { readonly kind: "answer"; readonly request: number; readonly result: CommandResult }
  | { readonly kind: "keep-services" }
  /** With `unchangedAt` if no state was reported, because the last report was still true at that instant. */
  | { readonly kind: "ping"; readonly id: number; readonly unchangedAt?: AdjustedInstant | undefined }
  | StateReport
  | Report

/** One measurement of the machine. */
export interface HealthSample {
  readonly cpuLoadPercent: number
  readonly memoryPressurePercent: number
  readonly clockDeviationMicros: number
  readonly clockSource: Extract<NodeEvent, { kind: "health-sampled" }>["clockSource"]
  /** Both clock readings when the time daemon answered. Only in the first sample after its answer. */
  readonly clockAsked: { readonly wall: WallTime; readonly monotonic: AdjustedInstant } | undefined
}

export type FromControl =
  | { readonly kind: "event"; readonly event: ControlEvent }
  | { readonly kind: "command"; readonly request: number; readonly command: OperatorCommand }
  /** A client wants a new status. */
  | { readonly kind: "status-wanted" }
  /** Answered at once, to show that the real-time process runs. */
  | { readonly kind: "probe"; readonly request: number }
  /** Save a flight record now. The answer is its path. */
  | { readonly kind: "keep-record"; readonly request: number }
  | { readonly kind: "pong"; readonly id: number; readonly sample?: HealthSample | undefined }
