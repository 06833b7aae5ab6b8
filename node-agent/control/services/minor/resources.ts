/**
 * Starts, checks and restarts the preferred and optional resources of one running service (SPEC MR).
 *
 * Their failures never reach the core as failures of the service. It only learns what this node lacks,
 * and may then prefer another node. The runner stops and probes them like all other resources.
 */
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { defaults } from "../../../../protocol/configuration/profiles.ts"
import { endings } from "../../../../protocol/public-phrases.ts"
import { reasonOf } from "../../../../protocol/result.ts"
import { type AdjustedInstant, elapsed, type Millis } from "../../../../protocol/units.ts"
import type { Obstacle } from "../../../core/step/obstacle.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import type { Right } from "../../../resources/context.ts"
import { type Finding, neverStarted, type Resource } from "../../../resources/resource.ts"
import type { NodeStatus } from "../../../status/report/status.ts"
import { Monitors } from "../monitors.ts"
import type { Shortfall } from "../prechecks.ts"
import { type Sequence, startFrom, stopAll } from "../sequence/sequence.ts"
import type { VerifiedResource } from "../sequence/verified-resource.ts"
import { type Failure, type Failures, keepsFailing, withFailure } from "./failures.ts"

export interface MinorOptions extends Omit<Sequence, "replica"> {
  /** Called when `impairments` or `lacks` may have changed. */
  readonly changed: () => void
  readonly printed: (resource: string, text: string) => void
}

interface Minor {
  readonly name: string
  readonly member: VerifiedResource
  readonly monitors: Monitors
  /** The earlier minor resources that it needs, directly or through others. */
  readonly needs: readonly Minor[]
  /** Parts of a `failed` resource may still run. It is `stuck` if its stop has failed too. */
  state: "stopped" | "running" | "failed" | "stuck"
  /** Undefined unless a start is under way. */
  startingSince: AdjustedInstant | undefined
  failures: Failures | undefined
  /** It has not run since its latest failure. This outlasts a stop of the service. */
  isBroken: boolean
  /** It is broken beyond `restart_limit`, and has stopped cleanly, so another node may try it. */
  isGivenUp: boolean
}

/** One period in which the required resources are running. */
interface Run {
  readonly right: Right
  readonly ending: AbortController
  /** The service's start is trying the preferred resources, in their order. */
  isStarting: boolean
}

const worstFirst: readonly Obstacle["cause"][] = [
  "resource-stuck",
  "preferred-failed",
  "optional-failed",
  "resource-starting",
]

/** Time in ms after which a start is shown. Without this wait, every switchover would degrade the status. */
const slowStart = 5_000

export class MinorResources {
  /** Replaced by a live change. */
  service: Pick<ServiceConfig, "name" | "failureTimeout">
  readonly #options: MinorOptions
  readonly #all: Minor[] = []
  #run: Run | undefined
  /** False in maintenance, and in a new control process until its first status. */
  #mayAct = false
  /** The starts and stops that are under way. */
  readonly #jobs = new Map<Minor, Promise<void>>()
  /** These need not wait for the end of a pause. */
  #untried = new Set<Minor>()

  constructor(options: MinorOptions) {
    this.#options = options
    this.service = options.service
    for (const member of options.members) this.#all.push(this.#create(member))
  }

  /** Resolves once the preferred resources have been tried. Clients need not wait for the others. */
  async start(right: Right, signal: AbortSignal): Promise<void> {
    if (this.#all.length === 0 || signal.aborted) return
    const run = { right, ending: new AbortController(), isStarting: true }
    this.#run = run
    for (const minor of this.#all) minor.state = "stopped"
    this.#untried = new Set(this.#all)
    for (const minor of this.#all.filter((each) => this.#preferredWithout([each]) > 0))
      if (hasAllNeeds(minor) && !run.ending.signal.aborted) await this.#start(minor, run)
    run.isStarting = false
    this.#repairIfDue()
  }

  /** Takes over from an earlier control process. There is one finding for each minor resource. */
  resume(epoch: string, findings: readonly Finding[]): void {
    // Only the lease file can extend this right.
    this.#run = {
      right: { epoch, deadline: monotonicNow() },
      ending: new AbortController(),
      isStarting: false,
    }
    for (const [index, minor] of this.#all.entries()) {
      const finding = findings[index]
      if (finding?.kind === "running") this.#noteRunning(minor)
      else if (finding?.kind !== "stopped" || hasAllNeeds(minor))
        this.#noteFailure(
          minor,
          "check",
          finding && "reason" in finding ? finding.reason : endings.notRunning,
        )
    }
  }

  /** Cancels starts and checks, and resolves when no job is left. The caller then stops the resources. */
  async end(): Promise<void> {
    this.#run?.ending.abort()
    this.#run = undefined
    for (const { monitors } of this.#all) monitors.end()
    await Promise.all(this.#jobs.values())
  }

  /** An operator ran `service cleanup`, so each resource gets another chance at once. */
  forget(): void {
    for (const minor of this.#all) {
      minor.isGivenUp = false
      if (this.#run === undefined) minor.isBroken = false
      const reset = { count: 0, pauses: 0, inARow: 0, retryAt: undefined }
      minor.failures &&= { ...minor.failures, ...reset }
    }
    this.#repairIfDue()
  }

  /** Called at least once a second. */
  see({ services }: NodeStatus): void {
    if (this.#all.length === 0) return
    const { maintenance, impairment } = services.find(({ name }) => name === this.service.name) ?? {}
    this.#mayAct = !maintenance
    // An operator may be repairing them.
    if (maintenance) this.#untried = new Set(this.#all.filter(({ state }) => state === "stopped"))
    // Otherwise a resource that is broken on all nodes would move its service every hour (SPEC MR6).
    const mayExpire = this.service.failureTimeout !== undefined || impairment?.cause !== "preferred-failed"
    if (this.#run === undefined && mayExpire)
      for (const minor of this.#all)
        if (minor.failures && elapsed(minor.failures.at, monotonicNow()) >= this.#failureTimeout)
          forgive(minor)
    this.#repairIfDue()
  }

  /** The resources that have failed here, or are slow to start. Other members learn only of the first. */
  get impairments(): readonly Obstacle[] {
    const isRunning = this.#run !== undefined
    return this.#all
      .flatMap((minor) => {
        const { failures, isBroken } = minor
        if (failures === undefined) return isRunning ? unfinishedStart(minor) : []
        if (minor.state === "stuck" && isRunning)
          return { cause: "resource-stuck", detail: failures.reason } as const
        if (isBroken) return this.#obstacleOf(minor, failures.reason)
        if (!isRunning) return []
        const isUnstable = keepsFailing(failures, monotonicNow())
        return isUnstable ? this.#obstacleOf(minor, endings.keepsFailing) : unfinishedStart(minor)
      })
      .sort((a, b) => worstFirst.indexOf(a.cause) - worstFirst.indexOf(b.cause))
  }

  /** How many preferred resources this node cannot run. A restart within `restart_limit` does not count. */
  get lacks(): number {
    // A move would end in a failed stop, and so take the whole service down.
    if (this.#run !== undefined && this.#all.some(({ state }) => state === "stuck")) return 0
    return this.#preferredWithout(this.#all.filter(({ isGivenUp }) => isGivenUp))
  }

  /** What a stopped service would lack here: the resources that have failed, or whose program is missing. */
  async precheck(isVisible: (resource: Resource) => boolean): Promise<Shortfall | undefined> {
    const missing = new Map<Minor, Obstacle>()
    for (const minor of this.#all) {
      const { resource } = minor.member
      const obstacle = await resource.precheck().catch(() => undefined)
      if (obstacle !== undefined) missing.set(minor, this.#obstacleOf(minor, obstacle.detail))
    }
    const [obstacle] = [...this.impairments, ...missing.values()]
    const broken = this.#all.filter(
      (minor) => minor.isGivenUp || (missing.has(minor) && isVisible(minor.member.resource)),
    )
    return obstacle && { obstacle, lacks: this.#preferredWithout(broken) }
  }

  #preferredWithout(broken: readonly Minor[]): number {
    return this.#all
      .filter(isPreferred)
      .filter((minor) => [minor, ...minor.needs].some((each) => broken.includes(each))).length
  }

  #obstacleOf(minor: Minor, reason: string): Obstacle {
    const cause = this.#preferredWithout([minor]) > 0 ? "preferred-failed" : "optional-failed"
    return { cause, detail: `${minor.name}: ${reason}` }
  }

  #create(member: VerifiedResource): Minor {
    const { name, needs: needed = [] } = member.resource.config
    const monitors = new Monitors({
      service: this.service.name,
      resources: [member.resource],
      expected: () => "running",
      epoch: () => this.#run?.right.epoch ?? neverStarted,
      obstacleOf: async () => undefined,
      emit: (event) => {
        // In maintenance the checks continue, and repeat their report.
        if (event.kind === "service-as-expected") this.#noteRunning(minor)
        else if (event.kind === "service-died" && minor.state === "running")
          this.#noteFailure(minor, "check", event.reason.slice(`${name}: `.length))
        this.#repairIfDue()
      },
      printed: this.#options.printed,
      stoppedIntervalMin: undefined,
    })
    const needs = this.#all
      .filter((each) => needed.includes(each.name))
      .flatMap((each) => [each, ...each.needs])
    const minor: Minor = {
      name,
      member,
      monitors,
      needs: [...new Set(needs)],
      state: "stopped",
      startingSince: undefined,
      failures: undefined,
      isBroken: false,
      isGivenUp: false,
    }
    return minor
  }

  /** Each resource has at most one job. Jobs run side by side, so one that hangs delays no other. */
  #repairIfDue(): void {
    this.#options.changed()
    const run = this.#run
    if (run === undefined || run.isStarting) return
    for (const minor of this.#all.filter((each) => !this.#jobs.has(each))) {
      const job = this.#nextJob(minor, run)?.then(() => {
        this.#jobs.delete(minor)
        this.#repairIfDue()
      })
      if (job !== undefined) this.#jobs.set(minor, job)
    }
  }

  #nextJob(minor: Minor, run: Run): Promise<void> | undefined {
    if (!this.#mayAct) return undefined
    if (this.#mustStop(minor)) return this.#stop(minor, run)
    const isReady =
      minor.state === "stopped" && hasAllNeeds(minor) && !minor.needs.some((each) => this.#jobs.has(each))
    return isReady && (isDue(minor) || this.#untried.has(minor)) ? this.#start(minor, run) : undefined
  }

  /** A resource stays for as long as one that needs it may still run (SPEC S34). */
  #mustStop(minor: Minor): boolean {
    const dependents = this.#all.filter(({ needs }) => needs.includes(minor))
    if (dependents.some((each) => each.state !== "stopped" || this.#jobs.has(each))) return false
    if (minor.state === "stuck") return isDue(minor)
    return minor.state === "failed" || (minor.state === "running" && !hasAllNeeds(minor))
  }

  async #stop(minor: Minor, { right, ending }: Run): Promise<void> {
    if (ending.signal.aborted) return
    minor.monitors.end()
    const [failure] = await stopAll(this.#sequenceOf(minor), right.epoch)
    if (failure === undefined) return this.#noteStopped(minor)
    minor.state = "stuck"
    this.#noteFailure(minor, "operation", failure)
  }

  async #start(minor: Minor, run: Run): Promise<void> {
    const { resource } = minor.member
    const { signal } = run.ending
    this.#untried.delete(minor)
    // The stop after a failed start would fail too if the program is missing.
    const missing = await resource
      .precheck()
      .then((expected) => expected && resource.obstacle())
      .catch(() => undefined)
    if (missing !== undefined) {
      // The witness sees only this prefix, because the detail quotes the configuration.
      const prefix = missing.cause === "no-program" ? `${endings.noProgram}: ` : ""
      this.#noteFailure(minor, "operation", prefix + missing.detail)
      return this.#noteStopped(minor)
    }
    minor.startingSince = monotonicNow()
    const failed = await startFrom(this.#sequenceOf(minor), 0, run.right, signal)
    minor.startingSince = undefined
    if (signal.aborted) return
    if (failed === undefined) return this.#noteRunning(minor)
    this.#noteFailure(minor, "operation", reasonOf(failed.cause))
    await this.#stop(minor, run)
  }

  /** It has no replica, because this stop must not release the writes of the resources that keep running. */
  #sequenceOf({ member }: Minor): Sequence {
    const { service, runtimeDirectory } = this.#options
    return { service, runtimeDirectory, members: [member], replica: undefined }
  }

  #noteRunning(minor: Minor): void {
    minor.state = "running"
    forgive(minor)
    minor.monitors.begin("soon")
    this.#options.changed()
  }

  #noteStopped(minor: Minor): void {
    minor.state = "stopped"
    minor.isGivenUp = minor.isBroken && minor.failures?.retryAt !== undefined
    this.#options.changed()
  }

  #noteFailure(minor: Minor, foundBy: Failure["foundBy"], reason: string): void {
    const { config } = minor.member.resource
    if (minor.state !== "stuck") minor.state = "failed"
    minor.isBroken = true
    minor.failures = withFailure(
      minor.failures,
      { foundBy, reason, at: monotonicNow() },
      config,
      this.#failureTimeout,
    )
    this.#options.printed(minor.name, `has failed: ${reason}`)
    this.#options.changed()
  }

  get #failureTimeout(): Millis {
    return this.service.failureTimeout ?? defaults.failureTimeout
  }
}

function unfinishedStart({ name, startingSince }: Minor): readonly Obstacle[] {
  if (startingSince === undefined || elapsed(startingSince, monotonicNow()) < slowStart) return []
  return [{ cause: "resource-starting", detail: `${name}: ${endings.stillStarting}` }]
}

function isPreferred({ member }: Minor): boolean {
  return member.resource.config.importance === "preferred"
}

function hasAllNeeds({ needs }: Minor): boolean {
  return needs.every(({ state }) => state === "running")
}

function forgive(minor: Minor): void {
  minor.isBroken = false
  minor.isGivenUp = false
}

function isDue({ isBroken, failures }: Minor): boolean {
  return !isBroken || failures?.retryAt === undefined || monotonicNow() >= failures.retryAt
}
