/**
 * A resource that is started, stopped and checked by programs (SPEC H7). Start and stop are recorded
 * operations. `monitor` changes nothing, so it is simply run. The output goes to the log. Each kind of
 * resource defines its programs and the meaning of their exit status.
 *
 * A *probe* is a `monitor` at a time when nothing can be running, because nothing was started or the last
 * stop succeeded. In a probe, a missing program means "not running". Otherwise one node without the program
 * would keep the service down on all nodes.
 */
import type { ResourceConfig } from "../../protocol/configuration/cluster.ts"
import { codeOf } from "../../protocol/result.ts"
import { type Millis, millis } from "../../protocol/units.ts"
import type { Obstacle } from "../core/step/obstacle.ts"
import type { Tracking } from "../host/programs/operation.ts"
import { NotBegun } from "../host/programs/outcome.ts"
import type { DriverContext, Question, Right } from "./context.ts"
import { canRun, interpreterProblem } from "./interpreter.ts"
import { type Finding, failedIn, neverStarted, type Resource } from "./resource.ts"

/** The programs of one kind of resource, and the meaning of their exit status. */
export interface Programs {
  /** The program and its arguments. Empty for a `monitor` that does not exist. */
  readonly line: (action: ProgramAction) => readonly string[]
  /** `interval` is the time between two checks of a running resource, and 0 for probes, starts and stops. */
  readonly environment: (action: ProgramAction, interval: Millis) => Readonly<Record<string, string>>
  /** Returns why a start or stop failed, or `undefined` if it succeeded. */
  readonly failure: (action: ProgramAction, status: number) => string | undefined
  readonly finding: (status: number) => Finding
  /** Exit statuses that mean that a dependency is not installed or not configured on this node. */
  readonly unavailable: readonly number[]
  /** Replaces the timeouts of the configuration. */
  readonly timeout?: (action: ProgramAction) => Millis
  /** Extracts the failure reason from a line of output, if it has one. */
  readonly reasonIn?: (line: string) => string | undefined
}

const actions = ["start", "stop", "monitor"] as const
export type ProgramAction = (typeof actions)[number]

/** sh(1): the program does not exist. */
const noProgramStatus = 127

const stopped: Finding = { kind: "stopped" }

export class ProgramResource implements Resource {
  readonly config: ResourceConfig
  readonly isScripted = true
  readonly #programs: Programs
  readonly #context: DriverContext
  /** `unknown` until the first probe, start or successful stop. `found`: a probe found it running. */
  #state: "unknown" | "stopped" | "found" | "may-run" = "unknown"
  /** What the last probe reported as not installed or not configured. */
  #unavailable: Obstacle | undefined
  /** Without `monitor`: a stop has failed since the last start, and an operator may have confirmed it. */
  #failedStop: "unconfirmed" | "confirmed" | undefined

  constructor(config: ResourceConfig, programs: Programs, context: DriverContext) {
    this.config = config
    this.#programs = programs
    this.#context = context
  }

  get monitorLine(): readonly string[] {
    return this.#programs.line("monitor")
  }

  get startTimeout(): Millis | undefined {
    return this.#programs.timeout?.("start")
  }

  async start(right: Right, signal: AbortSignal, tracking?: Tracking): Promise<void> {
    // Without its other programs, the resource could not be stopped, or would be reported as failed.
    const missing = this.#missingProgram()
    if (missing !== undefined) throw new Error(missing.detail)
    const stateBefore = this.#state
    this.#failedStop = undefined
    this.#state = "may-run"
    try {
      await this.#succeed("start", right.epoch, (invocation) =>
        this.#context.run({ ...invocation, action: "start", right, signal, tracking }),
      )
    } catch (cause) {
      if (this.#didNothing(cause)) this.#state = stateBefore
      throw cause
    }
  }

  /** A stop that finds no program succeeds only if nothing was started and a probe confirms it. */
  async stop(epoch: string): Promise<void> {
    try {
      await this.#succeed("stop", epoch, (invocation) => this.#context.run({ ...invocation, action: "stop" }))
    } catch (cause) {
      if (this.#failedStop !== "confirmed" && !(await this.#hadNothingToStop(cause, epoch))) {
        if (this.#programs.line("monitor").length === 0) this.#failedStop ??= "unconfirmed"
        throw cause
      }
    }
    this.#state = "stopped"
  }

  async #hadNothingToStop(cause: unknown, epoch: string): Promise<boolean> {
    if (this.#state !== "stopped" || !this.#didNothing(cause)) return false
    return (await this.monitor(epoch).catch(() => undefined))?.kind === "stopped"
  }

  confirmStopped(): void {
    if (this.#failedStop !== "unconfirmed") return
    this.#failedStop = "confirmed"
    this.#context.log("an operator has confirmed that it has stopped")
  }

  async monitor(epoch: string, signal?: AbortSignal): Promise<Finding> {
    if (this.#programs.line("monitor").length === 0) return this.#remembered()
    const isProbe = this.#state === "stopped" || (this.#state === "unknown" && epoch === neverStarted)
    const invocation = this.#invocation("monitor", epoch, isProbe ? millis(0) : this.config.monitorInterval)
    const finding = await this.#context.ask({ ...invocation, logged: "all", signal }).then(
      ({ status }): Finding => {
        const isUnavailable = isProbe && this.#programs.unavailable.includes(status)
        const detail = `${this.config.name}: ${this.#programs.failure("monitor", status)}`
        this.#unavailable = isUnavailable ? { cause: "no-program", detail } : undefined
        return isUnavailable ? stopped : this.#programs.finding(status)
      },
      (cause) => (isProbe && codeOf(cause) === "ENOENT" ? stopped : failedIn("monitor")(cause)),
    )
    if (finding.kind === "running" && this.#state !== "found") this.#state = isProbe ? "found" : "may-run"
    if (finding.kind === "stopped" && (isProbe || this.#state === "found")) this.#state = "stopped"
    return finding
  }

  /** The state of a resource without `monitor` (SPEC H7.1). */
  #remembered(): Finding {
    if (this.#state === "unknown") this.#state = this.#context.isActivated?.() ? "may-run" : "stopped"
    return this.#state === "stopped" ? stopped : { kind: "running" }
  }

  /** If the resource is stopped, this also runs a probe, which may report that something is missing. */
  async obstacle(): Promise<Obstacle | undefined> {
    const { unavailable } = this.#programs
    const missing = this.#missingProgram()
    if (missing !== undefined || this.#state !== "stopped" || unavailable.length === 0) return missing
    this.#unavailable = undefined
    try {
      await this.#succeed("monitor", neverStarted, async (invocation) => {
        return (await this.#context.ask({ ...invocation, logged: "all" })).status
      })
    } catch (cause) {
      if (cause instanceof FailedExit && unavailable.includes(cause.status))
        this.#unavailable = { cause: "no-program", detail: `${this.config.name}: ${cause.message}` }
    }
    return this.#unavailable
  }

  async precheck(): Promise<Obstacle | undefined> {
    return this.#missingProgram() ?? this.#unavailable
  }

  /** Throws `FailedExit`, with the last reason that the program printed, if its status means a failure. */
  async #succeed(
    action: ProgramAction,
    epoch: string,
    run: (invocation: Question) => Promise<number>,
  ): Promise<void> {
    let reason: string | undefined
    const onLine = (line: string): void => {
      reason = this.#programs.reasonIn?.(line) ?? reason
      this.#context.log(line)
    }
    const status = await run({ ...this.#invocation(action, epoch, millis(0)), onLine })
    const failure = this.#programs.failure(action, status)
    if (failure === undefined) return
    throw new FailedExit(status, reason === undefined ? failure : `${failure}: ${reason}`)
  }

  #invocation(verb: ProgramAction, epoch: string, interval: Millis): Question {
    return {
      verb,
      program: this.#programs.line(verb),
      environment: { ...this.#programs.environment(verb, interval), QUORUMBEAT_EPOCH: epoch },
      timeLimit: this.#programs.timeout?.(verb) ?? this.config[`${verb}Timeout`],
    }
  }

  #missingProgram(): Obstacle | undefined {
    const programs = new Set(actions.flatMap((action) => this.#programs.line(action).slice(0, 1)))
    return [...programs].map(missingProgram).find((problem) => problem !== undefined)
  }

  #didNothing(cause: unknown): boolean {
    if (cause instanceof NotBegun) return true
    return (
      cause instanceof FailedExit && [...this.#programs.unavailable, noProgramStatus].includes(cause.status)
    )
  }
}

/** A program ran, and its exit status means that it failed. It may have changed something. */
class FailedExit extends Error {
  readonly status: number

  constructor(status: number, reason: string) {
    super(reason)
    this.status = status
  }
}

export function missingProgram(program = ""): Obstacle | undefined {
  const detail = canRun(program) ? interpreterProblem(program) : `${program} cannot be run`
  return detail === undefined ? undefined : { cause: "no-program", detail }
}
