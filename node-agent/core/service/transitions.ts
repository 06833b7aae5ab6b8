/**
 * The phases of a service on this node. Every phase change goes through the table in this file.
 *
 * A late answer of the control process is ignored, for example the success of a start that a stop has
 * overtaken. Any other transition that is missing here is a bug, and stops the agent.
 */
import { assert } from "../../../protocol/assert.ts"
import type { Phase } from "../replicated/state.ts"
import { withEntry } from "../step/step.ts"
import type { Activation, LocalInstance, ServiceState } from "./state.ts"

/** The triggers of transitions, worded as in docs/develop/design.md ("Life of an activation"). */
export const occasions = {
  start: "it is assigned, the node holds all leases and is able to start it",
  started: "its start succeeded",
  restart: "a resource failed, and is started again with those after it",
  stop: "its assignment ended, a lease did not return, or a resource failed",
  stopped: "its stop succeeded",
  "stop-failed": "its stop failed",
  retry: "a stop that failed is tried again",
  "found-running": "a new control process finds it running at its epoch",
  "found-stopped": "a new control process finds it stopped",
  "found-active": "it is found running without a right, or in an unknown state",
  "out-of-reach": "it has to be stopped, but there is no control process",
} as const

type Occasion = keyof typeof occasions

export const transitions = {
  unknown: {
    stop: "stopping",
    "found-stopped": "stopped",
    "found-active": "stopping",
  },
  stopped: {
    start: "starting",
    "found-stopped": "stopped",
    "found-active": "stopping",
    "out-of-reach": "unknown",
  },
  starting: {
    started: "running",
    stop: "stopping",
    "found-running": "running",
    "found-stopped": "stopped",
    "found-active": "stopping",
  },
  running: {
    restart: "starting",
    stop: "stopping",
    "found-active": "stopping",
  },
  stopping: {
    stopped: "stopped",
    "stop-failed": "failed",
    "found-stopped": "stopped",
    "found-active": "stopping",
  },
  failed: {
    stop: "stopping",
    retry: "stopping",
    "found-stopped": "stopped",
    "found-active": "stopping",
    "out-of-reach": "unknown",
  },
} as const satisfies Readonly<Record<Phase, Readonly<Partial<Record<Occasion, Phase>>>>>

/** The phase that `On` leads to. */
type Next<On extends Occasion> = {
  [From in Phase]: On extends keyof (typeof transitions)[From] ? (typeof transitions)[From][On] : never
}[Phase]

/** The phases in which `On` leads to another one. */
type Before<On extends Occasion> = {
  [From in Phase]: On extends keyof (typeof transitions)[From] ? From : never
}[Phase]

type In<Some extends Phase> = Activation & { readonly phase: Some }

/** Whether the answer of the control process fits the phase. If it does not, the answer is late. */
export function allows<On extends Occasion>(activation: Activation, on: On): activation is In<Before<On>> {
  return on in transitions[activation.phase]
}

/** Replaces `before` by `after`, which is in the phase that the table names. */
export function enter<On extends Occasion>(
  node: ServiceState,
  before: Activation,
  on: On,
  after: In<Next<On>>,
): void {
  const next: Readonly<Partial<Record<Occasion, Phase>>> = transitions[before.phase]
  assert(next[on] === after.phase, `a service that is ${before.phase} does not become ${after.phase}: ${on}`)
  setActivation(node, after)
}

/** Replaces an activation within its phase. */
export function setActivation(node: ServiceState, activation: Activation): void {
  node.activations = withEntry(node.activations, activation.service, activation)
}

/** The fields that an activation has in every phase, which carry over into the next one. */
export function knownOf(activation: Activation): LocalInstance {
  const { service, epoch, right, ended, reason, cause, failure, failuresHere, failedStops, probation } =
    activation
  return { service, epoch, right, ended, reason, cause, failure, failuresHere, failedStops, probation }
}
