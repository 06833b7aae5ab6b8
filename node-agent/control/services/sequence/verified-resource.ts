/**
 * Starts and stops one resource, and verifies the result with its monitor and its processes (SPEC S35, S36).
 * Addresses and ports need no verification, because the agent itself changes them in the kernel.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { endings } from "../../../../protocol/public-phrases.ts"
import { type AdjustedInstant, after, elapsed, millis } from "../../../../protocol/units.ts"
import type { ExpectedObstacle } from "../../../core/step/obstacle.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import {
  killTimeout,
  type ProcessStat,
  readStat,
  sendSignal,
  terminationGrace,
} from "../../../host/programs/processes.ts"
import {
  describeProcesses,
  isAmong,
  mainOf,
  newMark,
  orphansIn,
  processesOf,
} from "../../../host/programs/started-processes.ts"
import type { DriverContext, Right } from "../../../resources/context.ts"
import { kindOf } from "../../../resources/kinds.ts"
import { type Finding, failedCheck, neverStarted, type Resource } from "../../../resources/resource.ts"
import { MonitorProof } from "./monitor-proof.ts"
import { MonitorTargets } from "./monitor-targets.ts"
import { type ResourceRecord, readRecord, recordPath, writeRecord } from "./resource-record.ts"

/** A clone that is active before this many probes have found it stopped has come back (SPEC S35.4). */
const probesAfterStop = 3
/** Time in ms for the probe before a start. A health check may hang while its service is down. */
const baselineTimeout = 1_000
/** How long a started resource is checked again although it is known not to be starting. */
const downTimeout = millis(1_000)

export interface VerificationOptions {
  /** An earlier resource or another service may provide its files. */
  readonly isDependent: boolean
  /** The instance of a service with replicas keeps running while the service is stopped. */
  readonly isPrimary: boolean
}

export class VerifiedResource {
  readonly resource: Resource
  /** False for addresses and ports. */
  readonly isProgram: boolean
  readonly #isMonitored: boolean
  readonly #context: DriverContext
  readonly #surroundings: VerificationOptions
  readonly #path: string
  readonly #targets: MonitorTargets
  readonly #proof: MonitorProof
  #record: ResourceRecord
  #startedAt: AdjustedInstant | undefined
  #probesLeft = 0
  /** The latest check of the stopped resource has passed. */
  #stillPasses = false
  /** A check has passed after the latest start. */
  #hasPassed = false

  constructor(resource: Resource, context: DriverContext, surroundings: VerificationOptions) {
    const { config } = resource
    this.resource = resource
    this.isProgram = kindOf(config).needsFiles
    this.#isMonitored = kindOf(config).isUnmonitored?.(config) !== true
    this.#context = context
    this.#targets = new MonitorTargets(resource.monitorLine ?? [], context)
    this.#proof = new MonitorProof(resource, context)
    this.#surroundings = surroundings
    this.#path = recordPath(context.runtimeDirectory, context.service, config.name)
    this.#record = this.isProgram ? readRecord(this.#path) : {}
  }

  /** The start is complete only after `verifyStart`. */
  async start(right: Right, signal: AbortSignal): Promise<void> {
    if (!this.isProgram) return await this.resource.start(right, signal)
    const { isScripted } = this.resource
    if (isScripted && this.#isMonitored && this.#surroundings.isDependent) {
      // Earlier probes ran without the files that are there now.
      const { kind } = await this.#find(neverStarted, AbortSignal.timeout(baselineTimeout))
      if (kind === "stopped") this.#proof.prove()
      if (kind !== "running" || !this.#proof.isProven)
        this.#note({ baseline: kind === "changing" ? "failed" : kind })
    }
    const processes = isScripted ? (this.#record.processes ?? { mark: newMark(), main: [] }) : undefined
    const isUnverified = this.#record.processes === undefined || this.#record.isUnverified
    this.#note({ phase: "started", processes, isUnverified })
    this.#startedAt = monotonicNow()
    const spawned = (session: number): void =>
      this.#note({ processes: processes && { ...processes, session } })
    await this.resource.start(right, signal, processes && { mark: processes.mark, spawned })
  }

  /**
   * Rejects unless a check passes within the start timeout. With `mayDefer`, a script returns false instead,
   * and the next call has a new timeout (SPEC S36).
   */
  async verifyStart(epoch: string, signal: AbortSignal, mayDefer = false): Promise<boolean> {
    const since = monotonicNow()
    const deadline = after(
      this.#startedAt ?? since,
      this.resource.startTimeout ?? this.resource.config.startTimeout,
    )
    this.#startedAt = undefined
    try {
      for (;;) {
        const finding = await this.#find(epoch, signal)
        if (signal.aborted) throw new Error("cancelled")
        this.#hasPassed = finding.kind === "running"
        if (this.#hasPassed) {
          this.#note({ isUnverified: false })
          return true
        }
        const now = monotonicNow()
        if (mayDefer && this.resource.isScripted && now >= deadline) {
          this.#context.log(
            "no check has passed yet: starting the later resources, which the monitor may need",
          )
          return false
        }
        const isDown = this.resource.reportsTransitions && finding.kind !== "changing"
        if (
          now >= (isDown ? after(since, downTimeout) : deadline) ||
          (await this.resource.precheck()) !== undefined
        )
          throw new Error(`${endings.noCheckPassed}: ${"reason" in finding ? finding.reason : "not running"}`)
        await pause(since, signal)
      }
    } finally {
      const { processes } = this.#record
      if (processes !== undefined)
        this.#note({ processes: { ...processes, main: mainOf(processesOf(processes, processes.session)) } })
    }
  }

  /** Rejects if the resource may still run. */
  async stop(epoch: string): Promise<void> {
    // These drivers ask the kernel themselves. A database's monitor could hang on a broken disk.
    if (kindOf(this.resource.config).endsWith === "gate") return await this.resource.stop(epoch)
    if (this.#record.phase !== "stopped" || this.#surroundings.isPrimary) return await this.#stop(epoch)
    if (!this.#isMonitored) return
    const finding = await this.#find(neverStarted)
    if (finding.kind === "stopped") return
    const isActive = !this.#isStopped(finding)
    // The script may fail only because its disk is no longer mounted.
    if (!isActive && this.resource.isScripted && this.#surroundings.isDependent)
      return await this.resource.stop(epoch).catch(() => undefined)
    // For other services, the core counts the relapses (SPEC S39).
    const isBack = isActive && this.#context.clone !== undefined && this.#probesLeft > 0
    this.doubt()
    await this.#stop(epoch)
    if (isBack) throw new Error("it was active again after its stop")
  }

  /** The resource may have been started again, so the next stop must run. */
  doubt(): void {
    if (this.#record.phase === "stopped") this.#note({ phase: undefined })
  }

  /** Takes the result of a check while the service is not started here. */
  noteProbe({ kind }: Finding): void {
    if (!this.isProgram || !this.#isMonitored || this.#record.phase === "started") return
    this.#stillPasses = kind === "running"
    if (this.#stillPasses && !this.alwaysPasses) this.#targets.resolve()
    if (kind === "failed" && this.#record.baseline === undefined) this.#note({ baseline: kind })
    if (kind !== "stopped") return
    if (!this.#surroundings.isDependent) this.#proof.prove()
    this.#probesLeft -= 1
    this.#note({ phase: "stopped", baseline: kind })
  }

  /** Whether the monitor passes even while the resource is stopped (SPEC S35.5). */
  get alwaysPasses(): boolean {
    return this.#isStopped({ kind: "running" })
  }

  /** Whether processes of a start are running that no stop has dealt with. */
  get hasProcesses(): boolean {
    return this.#processes().length > 0
  }

  /** Why the last stop is less than certain, for operators. */
  get remark(): ExpectedObstacle | undefined {
    const { name } = this.resource.config
    const remark = { cause: "no-program", isUncertain: true } as const
    if (this.#stillPasses && this.alwaysPasses)
      return { ...remark, detail: `the monitor of ${name} passes even after a stop`, mayRun: true }
    const survivors = this.#survivors()
    const left = `the stop of ${name} has left ${describeProcesses(survivors)} running`
    if (survivors.length > 0) return { ...remark, detail: left, ...(this.#isMonitored && { mayRun: true }) }
    const detail = this.resource.remark?.()
    return detail === undefined ? undefined : { ...remark, detail }
  }

  /** An operator ran `service cleanup` on this node. */
  confirmStopped(): void {
    this.resource.confirmStopped?.()
    this.#note({ survivors: undefined })
  }

  async #stop(epoch: string): Promise<void> {
    const deadline = after(monotonicNow(), this.resource.config.stopTimeout)
    // A worker may be known only through its parent, which the stop ends.
    const before = this.#processes()
    await this.resource.stop(epoch)
    const since = monotonicNow()
    let finding = await this.#find(epoch)
    while (!this.#isStopped(finding) && monotonicNow() < deadline) {
      await pause(since)
      finding = await this.#find(epoch)
    }
    // Such a monitor may pass at all times, and fencing the node would not change that.
    if (finding.kind === "running" && !this.#proof.isProven && this.#record.baseline === undefined)
      this.#note({ baseline: "running" })
    if (!this.#isStopped(finding))
      throw new Error("reason" in finding ? `not confirmed: ${finding.reason}` : endings.stillRunning)
    if (finding.kind !== "running" && this.#hasPassed && !this.alwaysPasses) this.#proof.prove()
    const left = before.length === 0 ? [] : await this.#endProcesses(before, deadline, finding)
    const baseline = finding.kind === "stopped" ? finding.kind : this.#record.baseline
    this.#note({
      phase: "stopped",
      baseline,
      processes: undefined,
      survivors: mainOf([...this.#survivors(), ...left]),
    })
    this.#probesLeft = probesAfterStop
    this.#stillPasses = finding.kind === "running"
    if (left.length > 0) this.#context.log(`left running after the stop: ${describeProcesses(left)}`)
  }

  /** Whether this is as close to "not running" as the monitor gets (SPEC S35.2). */
  #isStopped({ kind }: Finding): boolean {
    const { phase, baseline, processes } = this.#record
    if (kind === "running")
      return baseline === "running" || (phase !== "started" && this.#targets.hasVirtualIp)
    if (kind !== "failed") return kind === "stopped"
    if (phase !== "started" || baseline !== "stopped") return true
    // For example, the monitor trips over a stale PID file.
    const main = processes?.main ?? []
    return main.length > 0 && living(main).length === 0
  }

  /** Returns the processes that stay, because other services may share them (SPEC S35.3). */
  async #endProcesses(
    before: readonly ProcessStat[],
    deadline: AdjustedInstant,
    finding: Finding,
  ): Promise<readonly ProcessStat[]> {
    const { processes, isUnverified } = this.#record
    if (processes === undefined) return []
    const since = monotonicNow()
    const terminated = new Set<number>()
    const killAt = after(since > deadline ? since : deadline, millis(terminationGrace))
    for (let left = before; ; await pause(since)) {
      left = processesOf({ ...processes, main: left })
      const isDue = monotonicNow() >= deadline || !(this.#isMonitored || this.#surroundings.isDependent)
      const overdue = left.filter(
        ({ session }) =>
          isDue && (isUnverified || session === processes.session || finding.kind !== "stopped"),
      )
      const ending = this.#isMonitored ? [...new Set([...orphansIn(left, processes), ...overdue])] : []
      if (left.length === 0 || (isDue && ending.length === 0)) return left
      if (monotonicNow() >= after(killAt, millis(killTimeout)))
        throw new Error(`${describeProcesses(ending)} survived SIGKILL`)
      if (terminated.size === 0 && ending.length > 0)
        this.#context.log(`ending what the stop has left: ${describeProcesses(ending)}`)
      for (const { pid } of ending) {
        if (monotonicNow() >= killAt) sendSignal(pid, "SIGKILL")
        else if (!terminated.has(pid)) sendSignal(pid, "SIGTERM")
        terminated.add(pid)
      }
    }
  }

  #processes(): readonly ProcessStat[] {
    return this.#record.processes === undefined ? [] : processesOf(this.#record.processes)
  }

  #survivors(): readonly ProcessStat[] {
    return living(this.#record.survivors ?? [])
  }

  #find(epoch: string, signal?: AbortSignal): Promise<Finding> {
    return this.resource.monitor(epoch, signal).catch(failedCheck)
  }

  #note(change: ResourceRecord): void {
    const before = JSON.stringify(this.#record)
    this.#record = { ...this.#record, ...change }
    if (JSON.stringify(this.#record) !== before) writeRecord(this.#path, this.#record)
  }
}

function living(known: NonNullable<ResourceRecord["survivors"]>): readonly ProcessStat[] {
  return known.flatMap(({ pid }) => readStat(pid) ?? []).filter((each) => each.alive && isAmong(known, each))
}

/** Waits for a quarter of the time so far, from 10 ms to 1 s. An abort only ends the wait. */
function pause(since: AdjustedInstant, signal?: AbortSignal): Promise<void> {
  const time = Math.min(Math.max(elapsed(since, monotonicNow()) / 4, 10), 1_000)
  return sleep(time, undefined, { signal }).catch(() => undefined)
}
