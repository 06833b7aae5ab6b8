/**
 * The service state of an agent that has just started.
 *
 * A service may have outlived the previous agent, so none is assumed to be stopped. Each begins as `unknown`,
 * without an assignment (`epoch`) and without a right to run, until the control process, which runs the
 * resource agents, has probed it. `state.ts` explains the fields.
 */
import { after, type Instant, type ServiceName } from "../../../protocol/units.ts"
import type { ChangeState } from "../configuration/state.ts"
import type { StepState } from "../step/state.ts"
import { startupGrace } from "./coordinator/fencing.ts"
import type { Activation, ServiceState } from "./state.ts"
import { initialWatchdog } from "./watchdog.ts"

export function startServices(
  { config, self }: StepState,
  gate: ServiceState["gate"],
  now: Instant,
): Required<Omit<ServiceState, keyof ChangeState>> {
  return {
    activations: new Map(config.services.map(({ name }) => [name, unknownActivation(name)])),
    dualActiveServices: new Set(),
    operator: { nextNumber: 1, requests: [] },
    control: "absent",
    gate,
    watchdog: initialWatchdog(self.watchdog, now),
    obstacles: new Map(),
    pauses: new Map(),
    leaveBy: undefined,
    nextOperation: 1,
    replicas: new Map(),
    clones: new Map(),
    fencing: [],
    fenceCalls: [],
    // A peer that has not been seen yet may still be booting, so it is not powered off at once.
    fenceUnseenNodesFrom: after(now, startupGrace),
    deadDevices: new Map(),
    gateFault: undefined,
    hasLeftovers: undefined,
    addedServices: undefined,
    overruns: undefined,
    firewall: undefined,
    isWatchdogShared: undefined,
    expectedObstacles: undefined,
    cutOff: undefined,
    pointers: undefined,
    checks: undefined,
    leavingSince: undefined,
    sitesAwaitedUntil: undefined,
    siteWatches: undefined,
  }
}

/** The state of a service is unknown until a control process has probed it. */
export function unknownActivation(service: ServiceName): Activation {
  return {
    service,
    phase: "unknown",
    epoch: undefined,
    right: undefined,
    ended: undefined,
    reason: "",
    cause: undefined,
    failure: undefined,
    failedStops: 0,
    probation: undefined,
  }
}
