/**
 * Runs the recurring monitor checks for the resources of one service.
 *
 * A single failed check proves little: the machine may be busy, or systemd may be re-executing itself. So a
 * resource has failed only after `monitor_failures` consecutive failed checks, which are repeated quickly. A
 * resource that is definitely stopped, or that failed because of an obstacle, is reported immediately.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { isMinor } from "../../../protocol/configuration/services.ts"
import { endings } from "../../../protocol/public-phrases.ts"
import {
  type AdjustedInstant,
  elapsed,
  type Millis,
  millis,
  type ServiceName,
} from "../../../protocol/units.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { type Finding, failedCheck, type Resource } from "../../resources/resource.ts"
import type { GateBypass } from "../fence/gate-bypass.ts"
import type { ControlEvent } from "../messages.ts"
import { atNextTick } from "./ticks.ts"

/**
 * Stopped resources are checked too, because an operator may start them by hand. The interval is longer by
 * this factor.
 */
const stoppedFactor = 3
const stoppedIntervalMin = millis(10_000)

/** Time in ms until a check without a clear result is repeated. */
const repeatInterval = 1_000

/** Time in ms until a start or stop is checked again. It is less than the hold of a rehearsal. */
const firstInterval = 2_000

export interface MonitorOptions {
  readonly service: ServiceName
  readonly resources: readonly Resource[]
  /** The state that the checks should find. */
  readonly expected: () => "running" | "stopped"
  readonly epoch: () => string
  readonly obstacleOf: (resource: Resource) => Promise<Obstacle | undefined>
  /** Set if the gate is the fencing of the service. It is checked while the service runs. */
  readonly bypass?: GateBypass | undefined
  /** Takes each periodic finding of a resource that should be stopped. */
  readonly probed?: (resource: Resource, finding: Finding) => void
  readonly alwaysPasses?: (resource: Resource) => boolean
  /** Called after each periodic check. */
  readonly checked?: () => void
  readonly emit: (event: ControlEvent) => void
  readonly printed: (resource: string, text: string) => void
  /** Shortest time between two checks of a stopped resource. `undefined` for 10 s. */
  readonly stoppedIntervalMin: Millis | undefined
}

/** The state of a resource whose latest checks were all inconclusive. */
interface Inconclusive {
  readonly failures: number
  /** When a check first found the resource in transition. */
  readonly changingSince: AdjustedInstant | undefined
}

interface Failure {
  readonly reason: string
  readonly obstacle: Obstacle | undefined
}

export class Monitors {
  readonly #options: MonitorOptions
  /** The function that cancels each resource's next check. */
  readonly #scheduled = new Map<Resource, () => void>()
  /** The resources whose process has exited during a check, which may have missed that. */
  readonly #exited = new Set<Resource>()
  readonly #checks = new Set<AbortController>()
  /** The resources that were last reported as failed, or as found running. */
  readonly #reported = new Set<Resource>()
  readonly #inconclusive = new Map<Resource, Inconclusive>()
  /** Consecutive failed checks of resources that should be stopped. */
  readonly #failedProbes = new Map<Resource, { readonly count: number; readonly reason: string }>()

  constructor(options: MonitorOptions) {
    this.#options = options
    for (const resource of options.resources) resource.watchExit?.(() => this.#checkAfterExit(resource))
  }

  begin(firstCheck: "soon" | "regular" = "regular", resources = this.#options.resources): void {
    // A cancelled check may have left an entry.
    this.#inconclusive.clear()
    this.#reported.clear()
    this.#failedProbes.clear()
    this.#exited.clear()
    for (const resource of resources)
      this.#checkLater(resource, firstCheck === "soon" && !resource.isCheckCheap ? firstInterval : undefined)
    if (this.#options.expected() === "running") this.#options.bypass?.begin()
  }

  /** Checks a resource once. */
  finding(resource: Resource, signal?: AbortSignal): Promise<Finding> {
    return resource.monitor(this.#options.epoch(), signal).catch(failedCheck)
  }

  /** Checks a resource that an earlier control process started, until the result is clear. */
  async clearFinding(resource: Resource): Promise<Finding> {
    for (;;) {
      const finding = await this.finding(resource)
      if (finding.kind === "running" || finding.kind === "stopped") return finding
      // The node can start no service until all are probed, so a minor resource gets no time to settle.
      if (finding.kind === "changing" && isMinor(resource.config)) return finding
      const failure = await this.#failureOf(resource, finding)
      if (failure !== undefined) return { kind: "failed", reason: failure.reason }
      await sleep(this.#intervalOf(resource))
    }
  }

  /** Why the checks of a stopped resource keep failing. They would probably fail after a start too. */
  probeFailure(resource: Resource): string | undefined {
    const { count = 0, reason } = this.#failedProbes.get(resource) ?? {}
    return count >= (resource.config.monitorFailures ?? defaults.monitorFailures) ? reason : undefined
  }

  /** Cancels the checks in progress and ignores their results. */
  end(): void {
    for (const cancel of this.#scheduled.values()) cancel()
    this.#scheduled.clear()
    for (const check of this.#checks) check.abort()
    this.#checks.clear()
    this.#options.bypass?.end()
  }

  #checkAfterExit(resource: Resource): void {
    if (this.#options.expected() !== "running") return
    if (this.#scheduled.has(resource)) this.#checkLater(resource, 1)
    else this.#exited.add(resource)
  }

  #checkLater(resource: Resource, within = Number.POSITIVE_INFINITY): void {
    this.#scheduled.get(resource)?.()
    const schedule = resource.isCheckCheap === true ? atNextTick : afterInterval
    const cancel = schedule(Math.min(this.#intervalOf(resource), within), () => {
      this.#scheduled.delete(resource)
      void this.#check(resource)
    })
    this.#scheduled.set(resource, cancel)
  }

  #intervalOf(resource: Resource): number {
    const { monitorInterval } = resource.config
    if (this.#inconclusive.has(resource)) return Math.min(repeatInterval, monitorInterval)
    if (this.#options.expected() === "running") return monitorInterval
    return Math.max(stoppedFactor * monitorInterval, this.#options.stoppedIntervalMin ?? stoppedIntervalMin)
  }

  async #check(resource: Resource): Promise<void> {
    const { service, emit, expected } = this.#options
    const check = new AbortController()
    this.#checks.add(check)
    const finding = await this.finding(resource, check.signal)
    const isExpected = finding.kind === expected()
    const failure =
      isExpected || expected() === "stopped" || !this.#checks.has(check)
        ? undefined
        : await this.#failureOf(resource, finding)
    const standing = expected() === "stopped" ? await resource.standingObstacle?.() : undefined
    if (!this.#checks.delete(check)) return
    this.#options.checked?.()
    if (expected() === "stopped") this.#options.probed?.(resource, finding)
    if (standing !== undefined) emit({ kind: "service-looked-at", service, obstacle: standing })
    if (isExpected) this.#inconclusive.delete(resource)
    if (expected() === "stopped" && finding.kind === "failed") {
      const count = (this.#failedProbes.get(resource)?.count ?? 0) + 1
      this.#failedProbes.set(resource, { count, reason: finding.reason })
    } else this.#failedProbes.delete(resource)
    // The result is reported again until the service is stopped, because an earlier report may have had no
    // effect.
    this.#checkLater(resource, this.#exited.delete(resource) ? 1 : undefined)
    this.#report(resource, finding, failure)
  }

  #report(resource: Resource, finding: Finding, failure: Failure | undefined): void {
    const { service, emit, expected, alwaysPasses } = this.#options
    if (finding.kind === expected() && this.#reported.delete(resource) && this.#reported.size === 0)
      emit({ kind: "service-as-expected", service })
    const isStray = expected() === "stopped" && finding.kind === "running"
    if (isStray || failure !== undefined) this.#reported.add(resource)
    if (isStray)
      emit({ kind: "service-found", service, ...(alwaysPasses?.(resource) && { isDoubtful: true }) })
    if (failure === undefined) return
    const { name } = resource.config
    const { reason, obstacle } = failure
    emit({ kind: "service-died", service, resource: name, reason: `${name}: ${reason}`, obstacle })
  }

  /** Returns `undefined` as long as the resource may still be fine. */
  async #failureOf(resource: Resource, finding: Finding): Promise<Failure | undefined> {
    const reason = reasonOf(finding)
    const obstacle = await this.#options.obstacleOf(resource)
    if (obstacle !== undefined || finding.kind === "stopped")
      return this.#concluded(resource, reason, obstacle)
    const { name, startTimeout, monitorFailures = defaults.monitorFailures } = resource.config
    const before = this.#inconclusive.get(resource)
    if (finding.kind === "changing") {
      const changingSince = before?.changingSince ?? monotonicNow()
      if (elapsed(changingSince, monotonicNow()) >= startTimeout)
        return this.#concluded(resource, reason, undefined)
      this.#inconclusive.set(resource, { failures: before?.failures ?? 0, changingSince })
      return undefined
    }
    const failures = (before?.failures ?? 0) + 1
    if (failures >= monitorFailures) return this.#concluded(resource, reason, undefined)
    this.#inconclusive.set(resource, { failures, changingSince: undefined })
    this.#options.printed(
      name,
      `${reason}; it is treated as failed after ${monitorFailures} failed checks in a row`,
    )
    return undefined
  }

  #concluded(resource: Resource, reason: string, obstacle: Obstacle | undefined): Failure {
    this.#inconclusive.delete(resource)
    return { reason, obstacle }
  }
}

function afterInterval(interval: number, check: () => void): () => void {
  const timer = setTimeout(check, interval)
  return () => clearTimeout(timer)
}

function reasonOf(finding: Finding): string {
  if (finding.kind === "failed" || finding.kind === "changing") return finding.reason
  return finding.kind === "stopped" ? endings.notRunning : "running"
}
