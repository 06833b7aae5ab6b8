/**
 * One pointer on this node (SPEC PT). While the service runs here, it is set, checked and repaired. On every
 * node of the service, its access is probed. One verb runs at a time, and no caller ever waits for one.
 */
import { join } from "node:path"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { endings } from "../../../protocol/public-phrases.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { adjustedInstant, elapsed, type Millis } from "../../../protocol/units.ts"
import type { PointerState } from "../../core/step/pointer.ts"
import { removeQuietly, replaceFileNow } from "../../host/files/replace.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { NotBegun } from "../../host/programs/outcome.ts"
import type { Right } from "../../resources/context.ts"
import { type Attempt, type Pointer, type PointerContext, RetryLater } from "../../resources/pointer.ts"

/** In ms. */
export const pointerTimes = {
  /** The delay after a failure. It doubles up to `retryMax`. */
  retryMin: 1_000,
  retryMax: 30_000,
  /** A late request of the previous owner is most likely at first, so checks are more frequent then. */
  earlyInterval: 2_000,
  earlyPeriod: 60_000,
  /** How long a pointer may fail before it is reported as wrong. */
  wrongAfter: 30_000,
  probeInterval: 3_600_000,
  probeRetryMax: 60_000,
  precheckInterval: 5_000,
  leasePoll: 100,
  /** The longest `RetryLater` that is obeyed. */
  pauseMax: 3_600_000,
  /** How long an aborted verb may take to end before the next one begins. */
  abortGrace: 1_000,
}
export type PointerTimes = typeof pointerTimes

/** `pending`: not known yet. */
export type PointerHealth = "pending" | "good" | { readonly reason: string }

export interface KeeperOptions {
  readonly config: ResourceConfig
  readonly pointer: Pointer
  readonly context: PointerContext
  readonly times: PointerTimes
  readonly changed: () => void
}

/** The work for one activation. */
interface Duty {
  readonly right: Right
  readonly began: number
  verb: "set" | "check"
  due: number
  /** Consecutive failures of each verb. */
  readonly failures: { set: number; check: number }
  /** Runs from the activation or the first failure until a check succeeds. */
  doubt: NodeJS.Timeout | undefined
  standing: "pending" | "good" | "wrong"
  reason: string
}

export class PointerKeeper {
  readonly #options: KeeperOptions
  #duty: Duty | undefined
  #probe = { due: 0, failures: 0, standing: "pending" as PointerHealth }
  #missing: string | undefined
  /** No verb begins before this instant. */
  #pause = { until: 0, reason: "" }
  #verb: AbortController | undefined
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(options: KeeperOptions) {
    this.#options = options
    if (options.pointer.probe === undefined) this.#probe = { due: Infinity, failures: 0, standing: "good" }
    this.#missing = options.pointer.precheck?.()
    this.#wakeIn(0)
  }

  get config(): ResourceConfig {
    return this.#options.config
  }

  /** Whether this node is known to be in the state, and why. */
  standing(state: PointerState): PointerHealth {
    if (state === "unable")
      return this.#missing === undefined ? this.#probe.standing : { reason: this.#missing }
    const { standing = "pending", reason = "" } = this.#duty ?? {}
    return standing === "wrong" ? { reason } : standing
  }

  /** `isResumed`: a previous control process began the activation, and may have set the pointer. */
  begin(epoch: string, isResumed: boolean): void {
    if (this.#duty?.right.epoch === epoch) return
    this.#endDuty()
    const now = clock()
    this.#duty = {
      // Only the lease file grants the right.
      right: { epoch, deadline: adjustedInstant(0) },
      verb: isResumed && this.#recordedEpoch() === epoch ? "check" : "set",
      began: now,
      due: now,
      failures: { set: 0, check: 0 },
      doubt: undefined,
      standing: "pending",
      reason: now < this.#pause.until ? this.#pause.reason : "no answer yet",
    }
    if (this.#duty.verb === "set") this.#recordEpoch(undefined)
    this.#doubt(this.#duty)
    this.#verb?.abort()
    this.#wakeIn(0)
  }

  /** Aborts the attempt that is under way. */
  end(): void {
    if (this.#duty === undefined) return
    this.#endDuty()
    this.#recordEpoch(undefined)
    this.#verb?.abort()
  }

  close(): void {
    this.end()
    this.#isClosed = true
    this.#verb?.abort()
    clearTimeout(this.#timer)
    this.#options.pointer.close?.()
    this.#options.context.close()
  }

  #endDuty(): void {
    clearTimeout(this.#duty?.doubt)
    this.#duty = undefined
  }

  #wakeIn(delay: number): void {
    clearTimeout(this.#timer)
    if (this.#verb === undefined && !this.#isClosed) this.#timer = setTimeout(() => void this.#work(), delay)
  }

  async #work(): Promise<void> {
    const { pointer, times, changed } = this.#options
    this.#missing = pointer.precheck?.()
    const duty = this.#duty
    const now = clock()
    if (now >= this.#pause.until) {
      if (duty !== undefined && duty.due <= now) await this.#attempt(duty)
      // A probe may be slow, and must not hold up a repair.
      else if (this.#isProbeAllowed() && this.#probe.due <= now) await this.#runProbe()
    }
    if (this.#isClosed) return
    changed()
    const due = Math.min(this.#duty?.due ?? Infinity, this.#isProbeAllowed() ? this.#probe.due : Infinity)
    const wait = Math.ceil(Math.max(due, this.#pause.until) - clock())
    this.#wakeIn(Math.max(0, Math.min(wait, times.precheckInterval)))
  }

  #isProbeAllowed(): boolean {
    return this.#duty?.doubt === undefined
  }

  async #attempt(duty: Duty): Promise<void> {
    const { config, pointer, context, times } = this.#options
    const { verb, right } = duty
    const hasLease = (): boolean => monotonicNow() < context.rightUntil(right)
    if (!hasLease()) {
      if (duty.failures.set + duty.failures.check === 0) duty.reason = noLease
      duty.due = clock() + times.leasePoll
      return
    }
    const timeLimit = verb === "set" ? config.startTimeout : config.monitorTimeout
    const failure = await this.#run(timeLimit, (signal) => {
      const requireLease: Attempt["requireLease"] = () => {
        signal.throwIfAborted()
        if (!hasLease()) throw new NotBegun(noLease)
      }
      return pointer[verb]({ right, signal, requireLease })
    })
    if (duty !== this.#duty) return
    const delay = failure === undefined ? this.#succeeded(duty) : this.#failed(duty, failure)
    duty.due = clock() + delay
  }

  /** Returns the delay until the next verb. Only a check confirms a pointer, because `set` may be ignored. */
  #succeeded(duty: Duty): number {
    const { config, context, times } = this.#options
    const soon = Math.min(times.earlyInterval, config.monitorInterval)
    duty.failures[duty.verb] = 0
    if (duty.verb === "set") {
      context.log("the pointer was set")
      this.#recordEpoch(duty.right.epoch)
      duty.verb = "check"
      // This node has just shown its access, so an earlier failure of the probe is probably out of date.
      if (this.#probe.failures > 0) this.#probe.due = 0
      return soon
    }
    clearTimeout(duty.doubt)
    duty.doubt = undefined
    duty.standing = "good"
    return clock() - duty.began < times.earlyPeriod ? soon : config.monitorInterval
  }

  /** Returns the delay until the next verb. The first failed check is followed by a repair at once. */
  #failed(duty: Duty, failure: string): number {
    const { context, times } = this.#options
    const { verb } = duty
    duty.failures[verb] += 1
    duty.reason = failure
    duty.verb = "set"
    context.log(`${verb === "set" ? "the pointer was not set" : "the pointer is not confirmed"}: ${failure}`)
    this.#doubt(duty)
    return this.#backoff(duty.failures[verb] - Number(verb === "check"), times.retryMax)
  }

  #doubt(duty: Duty): void {
    duty.doubt ??= setTimeout(() => {
      duty.standing = "wrong"
      this.#options.changed()
    }, this.#options.times.wrongAfter)
  }

  #backoff(failures: number, most: number): number {
    return failures === 0 ? 0 : Math.min(most, this.#options.times.retryMin * 2 ** (failures - 1))
  }

  /** One failure is not reported, because the network may not be up yet when the agent starts. */
  async #runProbe(): Promise<void> {
    const { config, pointer, context, times } = this.#options
    const duty = this.#duty
    const failure = await this.#run(config.startTimeout, async (signal) => await pointer.probe?.(signal))
    if (duty !== this.#duty || this.#isClosed) return
    if (failure === undefined) {
      this.#probe = { due: clock() + times.probeInterval, failures: 0, standing: "good" }
      return
    }
    context.log(`this node could not set the pointer: ${failure}`)
    const failures = this.#probe.failures + 1
    const isReported = failures > 1 || clock() < this.#pause.until
    const standing = isReported ? { reason: failure } : this.#probe.standing
    this.#probe = { due: clock() + this.#backoff(failures, times.probeRetryMax), failures, standing }
  }

  /** Returns why the verb failed. A verb that ignores its signal is abandoned. */
  async #run(timeLimit: Millis, verb: (signal: AbortSignal) => Promise<void>): Promise<string | undefined> {
    const { times } = this.#options
    const controller = new AbortController()
    const abandoned = Promise.withResolvers<never>()
    let isLate = false
    let timer = setTimeout(() => {
      isLate = true
      controller.abort()
    }, timeLimit)
    const abandon = (): void => {
      clearTimeout(timer)
      timer = setTimeout(() => abandoned.reject(new Error("cancelled")), times.abortGrace)
    }
    controller.signal.addEventListener("abort", abandon)
    this.#verb = controller
    try {
      await Promise.race([verb(controller.signal), abandoned.promise])
      return undefined
    } catch (cause) {
      if (!(cause instanceof RetryLater)) return isLate ? endings.unanswered(timeLimit) : reasonOf(cause)
      const pause = Math.min(cause.after || 0, times.pauseMax)
      this.#pause = { until: clock() + pause, reason: cause.message }
      return cause.message
    } finally {
      clearTimeout(timer)
      this.#verb = undefined
    }
  }

  /** Holds the epoch at which the pointer was set, for the next control process. */
  get #recordPath(): string {
    const { context, config } = this.#options
    return join(context.runtimeDirectory, `${context.service}~${config.name}.pointed`)
  }

  #recordedEpoch(): string | undefined {
    return readOptional(this.#recordPath)
  }

  #recordEpoch(epoch: string | undefined): void {
    try {
      if (epoch === undefined) removeQuietly(this.#recordPath)
      else replaceFileNow(this.#recordPath, epoch, { mode: 0o600, survives: "nothing" })
    } catch {
      // The next control process then sets the pointer once more, which is harmless.
    }
  }
}

/** In ms. A plain number, so that `Infinity` can stand for never. */
const clock = (): number => elapsed(adjustedInstant(0), monotonicNow())

const noLease = "the lease file of the service is not valid"
