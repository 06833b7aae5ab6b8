/** Submits one step of a change to the agent, and waits until it is active (SPEC LC). */

import { setTimeout as sleep } from "node:timers/promises"
import type { NextStep } from "../../../protocol/configuration/cluster.ts"
import type { SiteId } from "../../../protocol/units.ts"
import { documentOf } from "../../host/files/configuration-document.ts"
import { pollUntil } from "../../host/kernel/waiting/poll.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { failure, print, withNextStep } from "../../host/output.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { afterOtherChange, askCore, fetchFreshStatus, fetchStatus, Refusal } from "../agent-client.ts"
import type { Step } from "./steps.ts"

export interface Order {
  readonly step: Step
  /** The rest of the change, which the cluster then applies automatically (SPEC LC23). */
  readonly nextStep: NextStep | undefined
  readonly runtimeDirectory: string
  readonly destroyed: readonly SiteId[]
  /** Timeout in ms for transient refusals, and for steps that other sites order. */
  readonly timeout: number
}

/**
 * Transient refusals: links are being measured, other sites are catching up with the last step, a site that
 * was just destroyed is not silent yet, or the cluster is already applying this step.
 */
const transient = ["links-unproven", "site-behind", "witness-needed", "site-answers", "under-way"]
/** Time in ms for the agent to notice that the witness is back (SPEC W17). */
const witnessTimeout = 6_000
/** Refusals that may be caused by the size of the later steps. */
const sizeRefusals = ["too-long", "older-agent"]

/** Resolves when the step is active, whoever has ordered it. */
export async function orderStep(order: Order): Promise<void> {
  const { step, runtimeDirectory, nextStep, timeout } = order
  const destroyed = order.destroyed.length === 0 ? undefined : order.destroyed
  const command = {
    kind: "configure",
    document: documentOf(step.text, nextStep),
    destroyed,
    stopsServices: true,
  } as const
  const { events, rights } = (await fetchStatus(runtimeDirectory)).status
  const hadQuorum = rights.voice.held && rights.voice.by !== "force"
  const deadline = performance.now() + timeout
  for (;;) {
    const result = await askCore(runtimeDirectory, command)
    if (result.kind === "done") {
      print(result.message)
      return result.isPending ? untilActive(order, events) : undefined
    }
    const refusal = new Refusal(result)
    const status = await freshStatus(runtimeDirectory)
    if (announceActive(step, status)) return
    if (nextStep !== undefined && sizeRefusals.includes(refusal.reason)) return orderAlone(order)
    if (isStoppingFor(step, status)) return afterStops(order)
    // The ring forms again when a new node enters or gets its vote. A lone node asks the witness again after
    // each step.
    const isRejoining =
      refusal.reason === "no-quorum" && (hadQuorum || status.configuration.unfinished !== undefined)
    const mayPass = refusal.reason === "no-witness" && performance.now() < deadline - timeout + witnessTimeout
    const isTransient = transient.includes(refusal.reason) || isRejoining || mayPass
    const waitsUntil = result.awaitsVote ? deadline + step.from.timings.mandateTtl : 0
    if (performance.now() > Math.max(waitsUntil, isTransient ? deadline : 0)) throw refusal
    await sleep(300)
  }
}

async function orderAlone(order: Order): Promise<void> {
  print("the later steps are too large to be sent with this one: do not interrupt the command")
  await orderStep({ ...order, nextStep: undefined })
}

function isStoppingFor({ to }: Step, { configuration: { changing } }: NodeStatus): boolean {
  return changing?.version === to.version && changing.services.length > 0
}

/** An earlier command, or the cluster itself, is applying the step. The outcome is known after the stops. */
async function afterStops(order: Order): Promise<void> {
  print(`services are already being stopped for version ${order.step.to.version}`)
  while (isStoppingFor(order.step, await freshStatus(order.runtimeDirectory))) await sleep(200)
  await orderStep(order)
}

/** The agent answers before the change if services have to stop, and reports a failure as an event. */
async function untilActive({ step, runtimeDirectory }: Order, before: NodeStatus["events"]): Promise<void> {
  for (;;) {
    const status = await freshStatus(runtimeDirectory).catch((cause: unknown) => {
      const outcome = "the other nodes will complete or abandon the change, and restart the services"
      throw withNextStep(cause, outcome)
    })
    if (announceActive(step, status)) return
    const abandoned = status.events.findLast(
      ({ kind, id }) => kind === "configuration-abandoned" && !before.some((each) => each.id === id),
    )
    if (abandoned === undefined && status.configuration.changing !== undefined) continue
    const reason = abandoned?.detail ?? "the agent has restarted"
    throw failure(`version ${step.to.version} is not active: ${reason}`)
  }
}

/** For a step that another site orders. False if it has not done so in time. */
export async function awaitStep({ step, runtimeDirectory, timeout }: Order): Promise<boolean> {
  const isActive = async (): Promise<boolean> => announceActive(step, await freshStatus(runtimeDirectory))
  return waitingFor(`another site to apply version ${step.to.version}`, () =>
    pollUntil(isActive, Boolean, timeout, 0),
  )
}

/** Prints a message if the step is active or superseded. Throws if another change took its version. */
function announceActive({ to }: Step, { configuration: { version, checksum } }: NodeStatus): boolean {
  if (version < to.version) return false
  if (version === to.version && checksum !== to.checksum)
    throw failure(`another change was applied first, as version ${version}; ${afterOtherChange}`)
  print(`configuration version ${to.version} is active`)
  return true
}

/** A status from after this call. */
export async function freshStatus(runtimeDirectory: string): Promise<NodeStatus> {
  return (await fetchFreshStatus(runtimeDirectory)).status
}

/** Resolves without quorum after `timeout`, because the agent then reports what is wrong. */
export async function awaitQuorum(runtimeDirectory: string, timeout: number): Promise<NodeStatus> {
  const isQuorate = ({ membership, rights }: NodeStatus) => membership === "operational" && rights.voice.held
  return awaitStatus("this node to have quorum", runtimeDirectory, timeout, isQuorate)
}

/** The first status for which the condition holds, or the last one before the timeout. */
export function awaitStatus(
  what: string,
  runtimeDirectory: string,
  timeout: number,
  holds: (status: NodeStatus) => boolean,
): Promise<NodeStatus> {
  return waitingFor(what, () => pollUntil(() => freshStatus(runtimeDirectory), holds, timeout, 0))
}
