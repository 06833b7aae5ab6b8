/** The events and the due work that the services handle, for `node.ts` and `due.ts`. */

import { never } from "../../../protocol/assert.ts"
import { takeNothing } from "../configuration/agreed-file.ts"
import { noteOldStops } from "../configuration/released.ts"
import { type Due, noWakeUp } from "../step/due.ts"
import type { NodeEvent } from "../step/events.ts"
import { report } from "../step/notices.ts"
import { checkObstacles, nextObstacleCheck, onObstacleChecked, onPrechecked } from "./ability.ts"
import { nextStart, onServiceDrained, renewServices } from "./activations.ts"
import { onCheckRan, sendChecks } from "./checks/reports.ts"
import { driveClones, onCloneReport } from "./clones.ts"
import { nextCommandWork, onOperatorCommand, tickCommands } from "./commands.ts"
import { onDeviceChecked, reportPlugs } from "./coordinator/device-checks.ts"
import {
  dropFenceRequests,
  endFenceCalls,
  onFenceConfirmed,
  onFenceFailed,
  onFenceReady,
} from "./coordinator/fencing.ts"
import { answerCarrierRequest, forgetLostCarrier, outlastsCarrier } from "./cut-off/carrier.ts"
import { leaveIfCutOff } from "./cut-off/handover.ts"
import { onNetworksProbed } from "./cut-off/measure.ts"
import { updateCutOff } from "./cut-off/state.ts"
import { surveyNetworks } from "./cut-off/survey.ts"
import { leave, leaveOn, nextLeaveWork } from "./departure.ts"
import { onGateChanged } from "./gate/failure.ts"
import { onFirewallChecked, reportSavedGate } from "./gate/saved-firewall.ts"
import { nextOrdersRequest, requestOrders } from "./orders/exchange.ts"
import {
  nextActivationWork,
  onControlConnected,
  onControlLost,
  onLeaseFilesChanged,
  onServiceAsExpected,
  onServiceDied,
  onServiceFailed,
  onServiceFound,
  onServiceStarted,
  onServiceStopped,
  onStopFailed,
  watchActivations,
} from "./outcomes.ts"
import { sendPhases } from "./phases.ts"
import { onPointersChecked, onReachabilityChecked, sendPointerFaults } from "./pointers/reports.ts"
import { onOldServiceReport, reportLeftovers } from "./replace.ts"
import { driveReplicas, onReplicaReport } from "./replicas/instance.ts"
import { watchSites } from "./replicas/site-watch.ts"
import { endNeedlessReset } from "./resets/failed-stop.ts"
import { reportWatchdog } from "./resets/reports.ts"
import type { ServiceStep } from "./state.ts"
import { onSuspended } from "./suspend.ts"
import {
  driveWatchdog,
  nextWatchdogWork,
  onWatchdogArmed,
  onWatchdogFailed,
  onWatchdogResumed,
  onWatchdogTestEnded,
} from "./watchdog.ts"

/** Events that no lower layer handles. */
type ServiceEvent = Exclude<
  NodeEvent,
  {
    readonly kind:
      | "datagram-received"
      | "deadline-reached"
      | "persisted"
      | "persist-failed"
      | "witness-replied"
      | "witness-failed"
      | "uplink-checked"
      | "certificate-checked"
      | "problems-changed"
      | "paths-checked"
      | "health-sampled"
      | "file-compared"
      | "frame-replaced"
      | "hold-changed"
      | "removed-node-heard"
      | "forced-stranger-heard"
      | "removal-notified"
      | "question-answered"
      | "ring-keys-changed"
      | "ring-keys-failed"
      | "ring-key-sealed"
  }
>

export function onServiceEvent(step: ServiceStep, event: ServiceEvent): void {
  switch (event.kind) {
    case "control-connected":
      return onControlConnected(step, event.found)
    case "control-lost":
      return onControlLost(step.node)
    case "gate-changed":
      return onGateChanged(step, event)
    case "firewall-checked":
      return onFirewallChecked(step, event.saved)
    case "lease-files-changed":
      return onLeaseFilesChanged(step, event.unwritten)
    case "file-unusable":
      return report(step, "file-unusable", step.node.self.name, `${event.file}: ${event.reason}`)
    case "health-port-unbound":
      return report(step, "health-port-unbound", step.node.self.name, event.detail)
    case "machine-checked":
      return onMachineChecked(step, event.fault)
    case "service-started":
      return onServiceStarted(step, event.service, event.operation)
    case "service-start-failed":
      return onServiceFailed(step, event.service, event)
    case "service-died":
      if (outlastsCarrier(step, event)) return
      return onServiceDied(step, event)
    case "service-found":
      return onServiceFound(step, event)
    case "service-as-expected":
      forgetLostCarrier(step.node, event.service)
      return onServiceAsExpected(step, event.service)
    case "service-looked-at":
      answerCarrierRequest(step, event.service, event.obstacle)
      return onObstacleChecked(step, event.service, event.obstacle)
    case "service-prechecked":
      return onPrechecked(step, event.service, event.expected)
    case "reachability-checked":
      return onReachabilityChecked(step, event)
    case "pointers-checked":
      return onPointersChecked(step, event)
    case "network-probe-ready":
      return updateCutOff(step.node, { probe: undefined })
    case "networks-probed":
      return onNetworksProbed(step.node, event.findings)
    case "check-ran":
      return onCheckRan(step, event)
    case "clone-told":
      return onCloneReport(step, event)
    case "replica-told":
      return onReplicaReport(step, event.service, event.told)
    case "service-drained":
      return onServiceDrained(step, event.service, event.epoch)
    case "service-stopped":
      return onServiceStopped(step, event.service, event.operation)
    case "service-stop-failed":
      return onStopFailed(step, event.service, event.operation, event.reason)
    case "old-services-stopped":
      step.node.hasLeftovers = undefined
      return noteOldStops(step, step.node.self.id, event.checksum)
    case "former-service-told":
      return onOldServiceReport(step, event.service, event.failure)
    case "fence-ready":
      return onFenceReady(step.node, event.operation, event.duration)
    case "fence-confirmed":
      return onFenceConfirmed(step, event.operation)
    case "fence-failed":
      return onFenceFailed(step, event.operation, event.reason)
    case "fence-device-checked":
      return onDeviceChecked(step, event)
    case "operator-commanded":
      return onOperatorCommand(step, event.request, event.command)
    case "suspended":
      return onSuspended(step, event.slept)
    case "watchdog-armed":
      return onWatchdogArmed(step, event)
    case "watchdog-test-ended":
      return onWatchdogTestEnded(step, event.test)
    case "watchdog-checked":
      step.node.isWatchdogShared = event.isShared
      return
    case "watchdog-resumed":
      return onWatchdogResumed(step)
    case "watchdog-failed":
      return onWatchdogFailed(step, event.reason)
    case "stop-requested":
      takeNothing(step.node)
      return leave(step)
    default:
      return never(event)
  }
}

function onMachineChecked(step: ServiceStep, fault: string | undefined): void {
  const { name } = step.node.self
  if (fault === undefined) report(step, "machine-sound", name, "")
  else report(step, "machine-fault", name, fault)
}

export const serviceDue = {
  survey: { run: surveyNetworks, next: noWakeUp },
  cutOff: { run: leaveIfCutOff, next: noWakeUp },
  /** Directs the instances of services with replicas. A primary knows whom to wait for before it starts. */
  replicas: { run: driveReplicas, next: noWakeUp },
  /** A primary reports its progress several times a second, so its node needs no timer for this. */
  replicaSites: { run: watchSites, next: noWakeUp },
  /** Directs the services that run on all nodes, and reports where they run. */
  clones: { run: driveClones, next: noWakeUp },
  /** Extends the rights of running services for as long as the membership and its site have theirs. */
  rights: { run: renewServices, next: nextStart },
  activations: { run: watchActivations, next: nextActivationWork },
  /** Finds out where this node is able to run services again. */
  looks: { run: checkObstacles, next: nextObstacleCheck },
  commands: { run: tickCommands, next: nextCommandWork },
  orders: { run: requestOrders, next: nextOrdersRequest },
  /** Orders reports of what changed on this node, so that all members know it. */
  phases: { run: sendPhases, next: noWakeUp },
  fenceCalls: { run: endFenceCalls, next: noWakeUp },
  fenceRequests: { run: dropFenceRequests, next: noWakeUp },
  plugs: { run: reportPlugs, next: noWakeUp },
  leftovers: { run: reportLeftovers, next: noWakeUp },
  savedGate: { run: reportSavedGate, next: noWakeUp },
  watchdogReport: { run: reportWatchdog, next: noWakeUp },
  reset: { run: endNeedlessReset, next: noWakeUp },
  pointers: { run: sendPointerFaults, next: noWakeUp },
  checks: { run: sendChecks, next: noWakeUp },
  leaving: { run: leaveOn, next: nextLeaveWork },
  watchdog: { run: driveWatchdog, next: nextWatchdogWork },
} satisfies Record<string, Due<ServiceStep>>
