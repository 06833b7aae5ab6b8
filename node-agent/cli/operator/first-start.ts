/** Waits until a service that was just added runs, and says where. */

import { setTimeout as sleep } from "node:timers/promises"
import { CommandFailure, exitStatus, print } from "../../host/output.ts"
import type { NodeStatus, ServiceEntry } from "../../status/report/status.ts"
import { whereaboutsIn } from "../../status/verdict/whereabouts.ts"
import { freshStatus } from "../config/ordering.ts"

/** In ms. It covers the stop of a unit that was running on several nodes, and the start on one. */
const timeout = 60_000
/** In ms. Reasons that pass sooner are not worth a line. */
const quietTime = 3_000
/** In ms. Applies while the nodes report that they are unable to run the service. */
const refusalTimeout = 10_000
/** In ms. A program that rejects its configuration has exited by then, and the agent has seen its sockets. */
const provingTime = 3_000

export class NotStarted extends CommandFailure {
  readonly state: string
  /** False if the service only waits, for example for a node. */
  readonly hasFailed: boolean

  constructor(name: string, state: string, hasFailed: boolean) {
    super(
      exitStatus.failed,
      `${name} was added, but is not running (${state}); see quorumbeat explain ${name}`,
    )
    this.state = state
    this.hasFailed = hasFailed
  }
}

/** For a service with programs, which must also keep running for a moment. */
export interface StartProof {
  /** In ms, added to the timeout while a start or stop is in progress. */
  readonly extraTime: number
  /** Whether a program is starting or stopping on any node. */
  readonly isChanging: () => Promise<boolean>
  /** Identifies the current run of the programs on a node. Undefined if one does not run. */
  readonly runOn: (node: string) => Promise<string | undefined>
}

/** Throws `NotStarted`. Returns a failure if the service runs without a preferred resource. */
export async function awaitStart(
  name: string,
  runtimeDirectory: string,
  proof?: StartProof,
): Promise<number> {
  const from = performance.now()
  const shown = new Set<string>()
  let last: { place: string; run?: string | undefined; since: number } = { place: "", since: 0 }
  for (; ; await sleep(pauseAfter(performance.now() - from))) {
    const status = await despiteRestart(() => freshStatus(runtimeDirectory))
    const waited = performance.now() - from
    const service = status.services.find((each) => each.name === name)
    const { runs, site } = whereaboutsIn(status).find((each) => each.name === name) ?? {}
    if (runs === "maintenance") {
      print(`${name} starts when maintenance mode ends`)
      return exitStatus.done
    }
    const owner = runs === "here" ? service?.owner : undefined
    const place = runs === "elsewhere" ? `at site ${site}` : (owner && `on ${owner}`) || ""
    const run = proof === undefined || owner === undefined ? "" : await proof.runOn(owner)
    // The timeout applies at each restart, so that it also ends a loop of crashes.
    const isRestarted = place === last.place && run !== last.run
    if (place !== last.place || isRestarted) last = { place, run, since: waited }
    const lack = service?.impairment?.cause === "preferred-failed" ? service.impairment.detail : undefined
    if (place !== "" && lack !== undefined) {
      // The service may be about to try another node.
      if (waited - last.since < provingTime && waited < timeout) continue
      print({ warning: `${name} runs ${place} WITHOUT ${lack}` })
      return exitStatus.failed
    }
    if (place !== "" && run !== undefined && !isRestarted) {
      if (proof !== undefined && waited - last.since < provingTime) continue
      print(`${name} runs ${place}`)
      warnOfFailures(service)
      return exitStatus.done
    }
    const state =
      place === ""
        ? [service?.state ?? "unknown", service?.reason].filter(Boolean).join(": ")
        : `its unit has exited ${place}`
    const isRefused = service?.down === true && service.unable.length > 0
    const hasFailed =
      service?.state === "failed" || (proof !== undefined && hasFailedEverywhere(service, status))
    const isBusy =
      runs === "unknown" ||
      ["starting", "stopping"].includes(service?.state ?? "") ||
      (waited > timeout && (await proof?.isChanging()))
    const limit = timeout + (isBusy ? (proof?.extraTime ?? 0) : 0)
    if (hasFailed || waited > (isRefused ? refusalTimeout : limit)) {
      const failures = service && failuresText(service, status.events)
      const text = failures === undefined ? state : `${state}; ${failures}`
      throw new NotStarted(name, text, hasFailed || isRefused || place !== "" || failures !== undefined)
    }
    if (waited > quietTime && !isRefused && !shown.has(state)) {
      print(`waiting for ${name} (${state})`)
      shown.add(state)
    }
  }
}

/** In ms. Each look makes the agent build a status, which slows down a long start on a small machine. */
function pauseAfter(waited: number): number {
  return Math.min(Math.max(200, waited / 15), 2_000)
}

/** Repeats a look while the agent restarts its control process, because the start continues meanwhile. */
export async function despiteRestart<T>(
  look: () => Promise<T>,
  patience = 30_000,
  pause = 1_000,
): Promise<T> {
  for (const deadline = performance.now() + patience; ; await sleep(pause))
    try {
      return await look()
    } catch (cause) {
      const isUnreachable = cause instanceof CommandFailure && cause.status === exitStatus.unreachable
      if (!isUnreachable || performance.now() > deadline) throw cause
    }
}

/** The state may already be that of the next attempt. A node has the causes of its own failures only. */
export function failuresText(
  { name, failures }: Pick<ServiceEntry, "name" | "failures">,
  events: NodeStatus["events"],
): string | undefined {
  if (failures.length === 0) return undefined
  const cause = events.findLast(({ kind, subject }) => kind === "service-failed" && subject === name)?.detail
  const nodes = failures.map(({ node }) => node).join(" and ")
  return `it has failed on ${nodes}: ${cause ?? "see `quorumbeat history`"}`
}

function hasFailedEverywhere(service: ServiceEntry | undefined, { ring }: NodeStatus): boolean {
  if (service === undefined || service.failures.length === 0) return false
  const tried = [...service.failures, ...service.unable].map(({ node }) => node)
  return ring?.members.every((member) => tried.includes(member)) === true
}

function warnOfFailures(service: ServiceEntry | undefined): void {
  const { name, owner, failures = [] } = service ?? {}
  const failed = failures.map(({ node }) => node).filter((node) => node !== owner)
  if (failed.length > 0)
    print({
      warning: `${name} failed on ${failed.join(", ")}, so the next failure may NOT be survived; see quorumbeat explain ${name}`,
    })
}
