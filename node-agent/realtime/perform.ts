/** Hands each effect of the core to the part of the real-time process that carries it out. */

import { never } from "../../protocol/assert.ts"
import type { ActiveConfiguration } from "../control/active-configuration.ts"
import type { ControlLink } from "../control/link.ts"
import type { LogLine } from "../control/messages.ts"
import type { NodeState } from "../core/state.ts"
import type { LogLevel } from "../core/step/effects.ts"
import type { LeaseFiles } from "../host/files/lease.ts"
import type { StateWriter } from "../host/files/state.ts"
import type { HostEffect, RightsClock } from "../host/kernel/clock.ts"
import type { Gate } from "../host/kernel/gate/gate.ts"
import type { Watchdog } from "../host/watchdog/watchdog.ts"
import type { Housekeeper } from "./housekeeping.ts"
import type { KeyRotation } from "./key-rotation.ts"
import type { Links } from "./links.ts"
import type { MarksFile } from "./marks-file.ts"
import type { StartGuard } from "./start-guard.ts"

export type ExitEffect = Extract<HostEffect, { kind: "exit" }>

export interface Performers {
  readonly node: NodeState
  readonly clock: RightsClock
  readonly active: ActiveConfiguration
  readonly links: Links
  readonly state: StateWriter
  readonly marks: MarksFile
  readonly leases: LeaseFiles
  readonly gate: Gate
  readonly control: ControlLink
  readonly housekeeper: Housekeeper
  readonly watchdog: Watchdog
  readonly guard: StartGuard
  readonly keys: KeyRotation
  /** Feeds the watchdog once the current step is complete. */
  readonly feedAfterStep: () => void
  /** Disarms the watchdog. The process does not exit before that is done. */
  readonly disarmWatchdog: () => void
  readonly keepRecord: (reason: string) => void
  readonly log: (level: LogLevel, event: string, fields: LogLine["fields"]) => void
  readonly exit: (effect: ExitEffect) => void
}

export function perform(parts: Performers, effect: HostEffect): void {
  switch (effect.kind) {
    case "send":
      parts.links.send(effect)
      break
    case "persist":
      parts.state.write(effect.write, effect.state)
      break
    case "store-marks":
      parts.marks.write(effect.marks, parts.node)
      break
    case "write-lease":
      parts.leases.write(effect.service, effect)
      parts.gate.set(effect.service, effect.deadline)
      break
    case "post-summary":
    case "prepare-service":
    case "start-service":
    case "drain-service":
    case "stop-service":
    case "replicate":
    case "keep-clone":
    case "look-at-service":
    case "clean-up-service":
    case "probe-networks":
    case "fence-node":
    case "permit-fence":
    case "answer-question":
      parts.housekeeper.status.beforeEffect(effect, parts.clock.now)
      parts.control.effect(effect)
      break
    case "arm-watchdog":
    case "set-watchdog":
    case "pause-watchdog":
    case "resume-watchdog":
    case "test-watchdog":
      parts.watchdog.carryOut(effect)
      break
    case "feed-watchdog":
      parts.feedAfterStep()
      break
    case "disarm-watchdog":
      parts.disarmWatchdog()
      break
    case "answer-operator":
      parts.control.answer({ kind: "answer", request: effect.request, result: effect.result })
      break
    case "adopt-machine":
      parts.control.answer({ kind: "answer", request: effect.request, result: parts.guard.adopt() })
      break
    case "change-ring-keys":
    case "seal-ring-key":
      void parts.keys.carryOut(effect)
      break
    case "keep-record":
      parts.keepRecord(effect.reason)
      break
    case "log":
      parts.log(effect.level, effect.event, effect.fields)
      break
    case "reconfigure":
      parts.active.change(effect)
      break
    case "exit":
      parts.exit(effect)
      break
    default:
      never(effect)
  }
}
