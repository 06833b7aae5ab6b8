/**
 * One service on this node: starts its resources in order and stops them in reverse order, one job at a time.
 * It does what the core asks and reports the outcome.
 *
 * A stop preempts a start: a queued start fails immediately, and a running one is cancelled. A failed start
 * stops the resources it had started before it is reported. "Failed" therefore also means "stopped", unless
 * the failure has `mayStillRun`.
 */

import type { CloneConfig, ResourceConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { isMinor } from "../../../protocol/configuration/services.ts"
import { reasonOf } from "../../../protocol/result.ts"
import type { AdjustedInstant, Millis, ServiceName, SiteId } from "../../../protocol/units.ts"
import type { FoundService } from "../../core/step/events.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import type { ReplicaOrder } from "../../core/step/replica.ts"
import { rightUntil } from "../../host/files/lease.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { NotBegun } from "../../host/programs/outcome.ts"
import {
  createContext,
  type DriverContext,
  type Right,
  type ServiceContext,
} from "../../resources/context.ts"
import { driverOf } from "../../resources/drivers.ts"
import { type Finding, neverStarted, type Resource } from "../../resources/resource.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { GateBypass } from "../fence/gate-bypass.ts"
import type { ControlEvent } from "../messages.ts"
import { type ActivationPhase, readActivation, removeActivation, writeActivation } from "./activation-file.ts"
import { isDrained } from "./drain.ts"
import { MinorResources } from "./minor/resources.ts"
import { Monitors } from "./monitors.ts"
import type { PointerBudgets } from "./pointer-budget.ts"
import type { PointerTimes } from "./pointer-keeper.ts"
import { Pointers } from "./pointers.ts"
import { type PrecheckOptions, Prechecks, type Shortfall } from "./prechecks.ts"
import { probe } from "./probe.ts"
import { createKeeper, type ReplicaKeeper } from "./replica/keeper.ts"
import { Notifier } from "./sequence/notifier.ts"
import { firstObstacle, isVisible, obstacleOf, standingObstacle } from "./sequence/obstacles.ts"
import { cancelledByStop, endOperations, type Sequence, startFrom, stopAll } from "./sequence/sequence.ts"
import { VerifiedResource } from "./sequence/verified-resource.ts"

export interface ServiceOptions extends Omit<ServiceContext, "service" | "serviceNodes"> {
  readonly service: ServiceConfig | (CloneConfig & { readonly replicas?: undefined })
  /** This node's site. */
  readonly site: SiteId
  readonly printed: (service: ServiceName, resource: string, text: string) => void
  readonly emit: (event: ControlEvent) => void
  /** Shortest time between two checks of a stopped resource. `undefined` for 10 s. */
  readonly stoppedIntervalMin?: Millis
  /** An earlier control process started it, under a configuration that has since been replaced. */
  readonly isInherited?: boolean
  readonly takenPort?: PrecheckOptions["takenPort"]
  /** Tests shorten them. */
  readonly pointerTimes?: PointerTimes
  readonly pointerBudgets?: PointerBudgets
}

interface StartFailure {
  readonly reason: string
  readonly obstacle?: Obstacle | undefined
  readonly mayStillRun?: true
}

const tooLate: Obstacle = { cause: "right-ended", detail: "its right to start the service had expired" }

/** The state as known here. `unknown` after a failed stop, or if the checks gave no clear result. */
type Activity = "stopped" | "starting" | "running" | "stopping" | "unknown"

export class ServiceRunner {
  readonly name: ServiceName
  /** They are set while the service runs, and no job waits for them (SPEC PT). */
  readonly pointers: Pointers
  readonly #options: ServiceOptions
  readonly #resources: Resource[] = []
  readonly #members: VerifiedResource[] = []
  /** The first of `#resources`. The others are minor (SPEC MR1). */
  readonly #required: readonly Resource[]
  readonly #minor: MinorResources
  readonly #contexts: DriverContext[] = []
  #nodes: ServiceConfig["nodes"]
  #activity: Activity = "unknown"
  #epoch = neverStarted
  /** The last job. Each job starts when the previous one is done. */
  #last: Promise<void> = Promise.resolve()
  /** Each stop aborts and replaces it, which cancels all starts that were ordered earlier. */
  #starts = new AbortController()
  readonly #monitors: Monitors
  readonly #prechecks: Prechecks
  readonly #notifier: Notifier
  readonly #bypass: GateBypass | undefined
  /** The local instance, if the service has replicas. */
  readonly #replica: ReplicaKeeper | undefined

  constructor(options: ServiceOptions) {
    const { service } = options
    this.name = service.name
    this.#options = options
    this.#nodes = service.nodes
    if (options.isInherited)
      this.#epoch = readActivation(options.runtimeDirectory, this.name)?.epoch ?? neverStarted
    this.#notifier = new Notifier(service, {
      resources: this.#resources,
      expected: () => this.expected,
      isStopped: () => this.#activity === "stopped",
      enqueue: (job) => this.#enqueue(job.bind(undefined, this.#starts.signal)),
    })
    const shared = {
      ...options,
      service: service.name,
      serviceNodes: () => this.#nodes,
      serviceResources: service.resources,
      isGated: "proof" in service && service.proof.kind === "gate",
      stateAfterStop: () => this.#notifier.stateAfterStop(),
      isActivated: () => readActivation(options.runtimeDirectory, service.name) !== undefined,
    }
    const contextOf = ({ name }: ResourceConfig): DriverContext =>
      createContext(shared, name, (text) => options.printed(this.name, name, text))
    const cluster = options.environment.QUORUMBEAT_CLUSTER ?? ""
    this.pointers = new Pointers({
      service: service.name,
      contextOf: (config) => ({ ...contextOf(config), cluster, resources: service.resources }),
      emit: options.emit,
      times: options.pointerTimes,
      budgets: options.pointerBudgets,
    })
    const hasCompanions = "onlyWith" in service && service.onlyWith !== undefined
    for (const config of service.resources) {
      const context = contextOf(config)
      this.#contexts.push(context)
      // The first resource of the service is the one with replicas (SPEC C16).
      const isPrimary = service.replicas === true && this.#replica === undefined
      const keeper = isPrimary ? createKeeper(options, config, context) : undefined
      this.#replica ??= keeper
      const resource = keeper?.primary ?? driverOf(config).create(config, context)
      this.#resources.push(resource)
      const isDependent = hasCompanions || !isVisible(this.#resources, resource)
      this.#members.push(new VerifiedResource(resource, context, { isDependent, isPrimary }))
    }
    if ("proof" in service && service.proof.kind === "gate") this.#bypass = new GateBypass(service, options)
    this.#required = this.#resources.filter(({ config }) => !isMinor(config))
    this.#minor = new MinorResources({
      ...this.#sequence(this.#members.slice(this.#required.length)),
      changed: () => this.#noteImpairments(),
      printed: (from, text) => options.printed(service.name, from, text),
    })
    this.#prechecks = new Prechecks({
      ofService: () => this.#bypass?.obstacle(),
      resources: this.#required,
      ofMinorResources: () =>
        this.#minor.precheck((each) => !hasCompanions && isVisible(this.#resources, each)),
      hasCompanions,
      takenPort: options.takenPort,
      remarks: () => this.#members.flatMap(({ remark }) => remark ?? []),
      // A replica is not stopped, and its keeper reports its faults.
      probeFailure: (resource) =>
        resource === this.#replica?.primary ? undefined : this.#monitors.probeFailure(resource),
      changed: (expected) => options.emit({ kind: "service-prechecked", service: this.name, expected }),
    })
    this.#monitors = new Monitors({
      service: service.name,
      resources: this.#resources,
      expected: () => (this.#activity === "stopped" ? "stopped" : "running"),
      epoch: () => this.#epoch,
      probed: (resource, finding) => this.#members[this.#resources.indexOf(resource)]?.noteProbe(finding),
      bypass: this.#bypass,
      alwaysPasses: (resource) =>
        this.#members.some((each) => each.resource === resource && each.alwaysPasses),
      checked: () => this.#noteImpairments(),
      obstacleOf: (resource) => obstacleOf(this.#resources, resource),
      emit: options.emit,
      printed: (from, text) => options.printed(service.name, from, text),
      stoppedIntervalMin: options.stoppedIntervalMin,
    })
  }

  /**
   * Probes the service and reports its state. `interrupted` means that an operation of a previous control
   * process was killed before it completed.
   */
  discover(interrupted: boolean): Promise<FoundService> {
    const found = this.#last.then(() => this.#discover(interrupted))
    this.#last = found.then(() => undefined)
    return found
  }

  /** `undefined` unless all resources are running. */
  get runningEpoch(): string | undefined {
    return this.#activity === "running" && this.jobs?.isPrimaryDown !== true ? this.#epoch : undefined
  }

  /** Problems of the running service that are no reason to stop it. */
  get impairments(): readonly Obstacle[] {
    if (this.#activity !== "running") return []
    const ofResources = this.#resources.flatMap((each) => each.impairment?.() ?? [])
    return this.#minor.impairments.concat(ofResources, this.#bypass?.found ?? [])
  }

  /** Whether the service is activated here, and would not be affected by a failure of this resource. */
  runsWithout(resource: string): boolean {
    const { service, runtimeDirectory } = this.#options
    const isActivated = readActivation(runtimeDirectory, this.name) !== undefined
    return isActivated && service.resources.some((each) => each.name === resource && isMinor(each))
  }

  retryMinorResources(): void {
    this.#minor.forget()
    if (this.#activity === "stopped") void this.#precheck()
  }

  /** With `from`, the service is running, and only that resource and those after it are restarted. */
  start(operation: number, epoch: string, deadline: AdjustedInstant, from?: string): void {
    const { signal } = this.#starts
    this.#enqueue(async () => {
      await this.#minor.end()
      const failure = await this.#start({ epoch, deadline }, from, signal)
      const outcome = { operation, service: this.name }
      this.#options.emit(
        failure === undefined
          ? { kind: "service-started", ...outcome }
          : { kind: "service-start-failed", ...outcome, ...failure },
      )
      if (failure === undefined && !signal.aborted) this.pointers.begin(epoch)
    })
  }

  async drain(epoch: string): Promise<void> {
    const { service, emit } = this.#options
    if (await isDrained(service, this.#starts.signal))
      emit({ kind: "service-drained", service: this.name, epoch })
  }

  /** `inOrder`: a primary first sends outstanding writes to its replicas (SPEC RS14). */
  stop(operation: number, inOrder = false): void {
    this.#notifier.expectStatus()
    this.#cancelStarts()
    this.#enqueue(async () => {
      const outcome = { operation, service: this.name }
      const { emit } = this.#options
      const stopped = (): void => emit({ kind: "service-stopped", ...outcome })
      const reason = await this.#takeDown(this.#members, { stopped, inOrder })
      if (reason !== undefined) emit({ kind: "service-stop-failed", ...outcome, reason })
    })
  }

  /** An operator ran `service cleanup` on this node. The core's next stop may then succeed (SPEC H7.1). */
  confirmStopped(): void {
    for (const member of this.#members) member.confirmStopped()
    this.#bypass?.forget()
  }

  /** The result of the latest precheck. */
  get expected(): FoundService["expected"] {
    return this.#prechecks.expected
  }

  /** Ignored unless the service has replicas. */
  replicate(order: ReplicaOrder): void {
    this.#replica?.follow(order)
  }

  /** `undefined` unless the service has replicas. */
  get jobs(): ReplicaKeeper["jobs"] | undefined {
    return this.#replica?.jobs
  }

  /** Applies the parts of a change that need no restart (SPEC LC8, PT9). */
  configure({ resources, pointers = [], ...service }: ServiceConfig): void {
    this.#notifier.service = service
    this.#minor.service = service
    this.#nodes = service.nodes
    this.pointers.configure(pointers)
    for (const next of resources)
      this.#resources.find(({ config }) => config.name === next.name)?.configure?.(next)
  }

  see(status: NodeStatus): void {
    this.#notifier.see(status)
    this.#minor.see(status)
    this.pointers.see(status)
    for (const resource of this.#resources) resource.see?.(status)
  }

  /** A start will probably follow (SPEC S32). If a preparation fails, the start does that work itself. */
  prepareStart(): void {
    if (this.#activity !== "stopped") return
    for (const resource of this.#resources) void resource.prepare?.().catch(() => undefined)
  }

  /** Reports whether anything keeps this node from starting the service, without starting it. */
  look(): void {
    this.#enqueue(async () => {
      const obstacle = this.#activity === "stopped" ? await this.#nextObstacle() : undefined
      if (this.#activity === "stopped") await this.#precheck()
      this.#options.emit({ kind: "service-looked-at", service: this.name, obstacle })
    })
  }

  /**
   * Stops the service unless it is known to be stopped, and closes this runner. After each failed stop,
   * `triesAgain` decides whether to retry.
   */
  async shutDown(triesAgain?: (failure: string) => Promise<boolean>): Promise<void> {
    this.#cancelStarts()
    this.pointers.close()
    this.#notifier.end()
    this.#replica?.end()
    this.#enqueue(async () => {
      let failure: string | undefined
      if (this.#activity !== "stopped" || this.#replica !== undefined)
        failure = await this.#takeDown(this.#members)
      while (failure !== undefined && triesAgain !== undefined) {
        if (await this.#hasEnded()) failure = undefined
        else if (await triesAgain(failure)) failure = await this.#takeDown(this.#members)
        else break
      }
      this.#monitors.end()
      this.#prechecks.end()
      await this.#notifier.notify()
      for (const resource of this.#resources) resource.close?.()
      for (const context of this.#contexts) context.close()
    })
    await this.#last
  }

  get isStopped(): boolean {
    return this.#activity === "stopped"
  }

  /** A change may fix a broken stop, so checks may prove a clone or an inherited service stopped. */
  async #hasEnded(): Promise<boolean> {
    if (this.#options.clone === undefined && this.#options.isInherited !== true) return false
    const findings = await Promise.all(this.#resources.map((each) => this.#monitors.finding(each)))
    if (findings.some(({ kind }) => kind !== "stopped")) return false
    if (this.#members.some(({ hasProcesses }) => hasProcesses)) return false
    removeActivation(this.#options.runtimeDirectory, this.name)
    return true
  }

  async #discover(interrupted: boolean): Promise<FoundService> {
    const activation = readActivation(this.#options.runtimeDirectory, this.name)
    this.#epoch = activation?.epoch ?? neverStarted
    if (interrupted || (activation !== undefined && activation.phase !== "running")) {
      const failure = await this.#takeDown(this.#members)
      const state = failure === undefined ? "stopped" : "unknown"
      return { service: this.name, state, epoch: undefined, reason: failure }
    }
    const { found, findings } = await probe(this.#members, this.#monitors, activation)
    if (found.state === "running") this.#resume(found.epoch, findings)
    if (found.state !== "stopped") return { service: this.name, ...found }
    const obstacle = await (activation ? this.#nextObstacle() : standingObstacle(this.#required))
    await this.#markStopped()
    return { service: this.name, ...found, obstacle }
  }

  #resume(epoch: string | undefined, findings: readonly Finding[]): void {
    this.#activity = "running"
    this.#replica?.resume()
    if (epoch !== undefined) {
      this.pointers.begin(epoch, true)
      this.#minor.resume(epoch, findings.slice(this.#required.length))
    }
    this.#monitors.begin("regular", this.#required)
  }

  #enqueue(job: () => Promise<void>): void {
    this.#last = this.#last.then(job)
  }

  #cancelStarts(): void {
    this.pointers.end()
    void this.#minor.end()
    this.#starts.abort()
    this.#starts = new AbortController()
  }

  async #start(
    right: Right,
    from: string | undefined,
    signal: AbortSignal,
  ): Promise<StartFailure | undefined> {
    const bypass = await this.#bypass?.obstacle()
    if (signal.aborted) return { reason: cancelledByStop }
    if (bypass !== undefined && from === undefined) return { reason: bypass.detail, obstacle: bypass }
    this.#monitors.end()
    this.#epoch = right.epoch
    const unwritten = this.#recordPhase("starting")
    if (unwritten !== undefined) {
      this.#monitors.begin()
      return { reason: unwritten, obstacle: { cause: "cannot-write", detail: unwritten } }
    }
    this.#activity = "starting"
    this.#prechecks.end()
    const first = from === undefined ? 0 : this.#resources.findIndex(({ config }) => config.name === from)
    if (from !== undefined) {
      const unstopped = await stopAll(this.#sequence(this.#members.slice(first)), this.#epoch)
      if (unstopped.length > 0) return await this.#failedStart(unstopped.join("; "), this.#members)
    }
    const required = this.#members.slice(0, this.#required.length)
    const failed = await startFrom(this.#sequence(required), first, right, signal)
    if (failed !== undefined) {
      const { resource, cause, begun } = failed
      const reason = `start of ${resource.config.name}: ${reasonOf(cause)}`
      const until = rightUntil(this.#options.runtimeDirectory, this.name, right)
      // The lease may have been renewed since the start was refused.
      const isLate = cause instanceof NotBegun || monotonicNow() >= until
      const obstacle = isLate ? tooLate : await obstacleOf(this.#resources, resource)
      if (!isLate && resource !== this.#replica?.primary)
        await this.#replica?.awaitSuccessor(resource.config.name, signal)
      return { ...(await this.#failedStart(reason, begun)), obstacle }
    }
    await this.#minor.start(right, signal)
    this.#activity = "running"
    this.#recordPhase("running")
    this.#noteImpairments()
    this.#monitors.begin("soon", this.#required)
    return undefined
  }

  #noteImpairments(): void {
    if (this.#activity === "running") this.#prechecks.noteImpairment(this.#shortfall(this.impairments))
  }

  #shortfall([obstacle]: readonly Obstacle[]): Shortfall | undefined {
    return obstacle && { obstacle, lacks: this.#minor.lacks }
  }

  async #failedStart(reason: string, started: readonly VerifiedResource[]): Promise<StartFailure> {
    const left = await this.#takeDown(started)
    return left === undefined ? { reason } : { reason: `not-stopped: ${reason}; ${left}`, mayStillRun: true }
  }

  async #nextObstacle(): Promise<Obstacle | undefined> {
    const unwritten = this.#recordPhase("stopping")
    removeActivation(this.#options.runtimeDirectory, this.name)
    if (unwritten !== undefined) return { cause: "cannot-write", detail: unwritten }
    return (await this.#bypass?.obstacle()) ?? (await firstObstacle(this.#required))
  }

  /**
   * Stops the service, of which at most these resources are running. Returns the failures, if any. Otherwise
   * it calls `stopped` before the precheck, for which the next owner need not wait.
   */
  async #takeDown(
    members: readonly VerifiedResource[],
    { stopped, inOrder }: { readonly stopped?: () => void; readonly inOrder?: boolean } = {},
  ): Promise<string | undefined> {
    this.pointers.end()
    this.#monitors.end()
    this.#activity = "stopping"
    this.#recordPhase("stopping")
    await this.#minor.end()
    const failures = await stopAll(this.#sequence(members), this.#epoch, inOrder)
    if (failures.length === 0) failures.push(...(await endOperations(this.#sequence(this.#members))))
    if (failures.length === 0) {
      await this.#markStopped(stopped)
      return undefined
    }
    this.#activity = "unknown"
    return failures.join("; ")
  }

  #sequence(members: readonly VerifiedResource[]): Sequence {
    const { service, runtimeDirectory } = this.#options
    return { service, runtimeDirectory, members, replica: this.#replica }
  }

  /**
   * Records the phase. Only a start must not continue if that fails. In other phases the next control process
   * finds less information and checks the resources.
   */
  #recordPhase(phase: ActivationPhase): string | undefined {
    return writeActivation(this.#options.runtimeDirectory, this.name, { epoch: this.#epoch, phase })
  }

  async #markStopped(stopped?: () => void): Promise<void> {
    const isCheckable = !this.#members.some(({ alwaysPasses }) => alwaysPasses)
    const firstCheck = this.#activity === "stopping" && isCheckable ? "soon" : "regular"
    this.#activity = "stopped"
    removeActivation(this.#options.runtimeDirectory, this.name)
    this.#replica?.beReplica()
    this.#monitors.begin(firstCheck)
    this.#prechecks.noteStop(this.#shortfall(this.#minor.impairments))
    stopped?.()
    await this.#precheck()
  }

  /** A clone starts on all its nodes, so there is nothing to foresee. */
  async #precheck(): Promise<void> {
    if (this.#options.clone === undefined) await this.#prechecks.begin()
  }
}
