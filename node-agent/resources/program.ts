/**
 * A resource that is started, stopped and checked by programs (SPEC H7). Start and stop are recorded
 * operations. `monitor` changes nothing, so it is simply run. The output goes to the log. Each kind of
 * resource defines its programs and the meaning of their exit status.
 *
 * A *probe* is a `monitor` where nothing can run, because nothing was started or the last stop succeeded. A
 * program that is missing there means "not running". Otherwise one node without the program would keep the
 * service down on all nodes.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { join } from "node:path"
import type { ResourceConfig } from "../../protocol/configuration/cluster.ts"
import { type AdjustedInstant, type Millis, millis } from "../../protocol/units.ts"
import type { Obstacle } from "../core/step/obstacle.ts"
import {
  bootId,
  failureOf,
  type Outcome,
  operationsDirectory,
  startOperation,
} from "../host/programs/operation.ts"
import { OutputFile } from "../host/programs/output-file.ts"
import { endGroup } from "../host/programs/processes.ts"
import { canRun, interpreterProblem } from "./interpreter.ts"
import {
  type Action,
  type Check,
  type Finding,
  failed,
  neverStarted,
  type Resource,
  type ResourceContext,
} from "./resource.ts"

/** The programs of one kind of resource, and the meaning of their exit status. */
export interface Programs {
  /** The program and its arguments. */
  readonly line: (action: ProgramAction) => readonly string[]
  /** `interval` is the time between two checks of a running resource, and 0 for probes, starts and stops. */
  readonly environment: (action: ProgramAction, interval: Millis) => Readonly<Record<string, string>>
  /** Reason why a start or stop failed. `undefined` if it succeeded. */
  readonly failure: (action: ProgramAction, status: number) => string | undefined
}

const actions = ["start", "stop", "monitor"] as const
export type ProgramAction = (typeof actions)[number]

/** Programs whose `monitor` answers by its exit status. */
export interface AnsweringPrograms extends Programs {
  readonly finding: (status: number) => Finding
  /** Exit statuses that mean: what the resource needs is not installed or not configured on this node. */
  readonly unavailable: readonly number[]
}

/** sh(1): the program does not exist. */
const noProgramStatus = 127

export class ProgramResource implements Resource {
  readonly config: ResourceConfig
  readonly #operated: OperatedPrograms
  readonly #programs: AnsweringPrograms
  /** `unknown` until the first probe, start or successful stop. */
  #state: "unknown" | "stopped" | "may-run" = "unknown"

  constructor(config: ResourceConfig, programs: AnsweringPrograms, context: ResourceContext) {
    this.config = config
    this.#operated = new OperatedPrograms(config, programs, context)
    this.#programs = programs
  }

  start(epoch: string, deadline: AdjustedInstant): Action {
    // Without its other programs, the resource could not be stopped, or would be taken for a failed one.
    const missing = this.#missingProgram()
    if (missing !== undefined) return failed(missing.detail)
    const stateBefore = this.#state
    this.#state = "may-run"
    const { outcome, failure, cancel } = this.#operated.start(epoch, deadline)
    const noted = async (): Promise<string | undefined> => {
      if (this.#didNothing(await outcome)) this.#state = stateBefore
      return failure
    }
    return { failure: noted(), cancel }
  }

  /** A stop that finds no program succeeds only if nothing was started and a probe confirms it. */
  stop(epoch: string): Action {
    const { outcome, failure, cancel } = this.#operated.stop(epoch)
    const noted = async (): Promise<string | undefined> => {
      const reason = await failure
      if (reason !== undefined) {
        if (this.#state !== "stopped" || !this.#didNothing(await outcome)) return reason
        const finding = await this.monitor(epoch).finding
        if (finding.kind !== "stopped") return reason
      }
      this.#state = "stopped"
      return undefined
    }
    return { failure: noted(), cancel }
  }

  monitor(epoch: string): Check {
    const { monitorTimeout, monitorInterval } = this.config
    const isProbe = this.#state === "stopped" || (this.#state === "unknown" && epoch === neverStarted)
    const child = this.#operated.spawnMonitor(epoch, isProbe ? millis(0) : monitorInterval)
    let cancel = (): void => undefined
    const finding = new Promise<Finding>((resolve) => {
      let isOver = false
      const conclude = (result: Finding, endsGroup: boolean): void => {
        if (isOver) return
        isOver = true
        clearTimeout(timer)
        if (endsGroup && child.pid !== undefined) void endGroup(child.pid)
        if (result.kind === "running") this.#state = "may-run"
        if (result.kind === "stopped" && isProbe) this.#state = "stopped"
        resolve(result)
      }
      const fail = (reason: string): void => conclude({ kind: "failed", reason }, true)
      const timer = setTimeout(() => fail("monitor exceeded its time limit"), monitorTimeout)
      cancel = () => fail("cancelled")
      child.on("error", (cause: NodeJS.ErrnoException) => {
        if (isProbe && cause.code === "ENOENT") conclude({ kind: "stopped" }, false)
        else fail(`monitor cannot be run: ${cause.message}`)
      })
      child.on("exit", (status, signal) => {
        if (status === null) fail(`monitor: killed by ${signal ?? "a signal"}`)
        else if (isProbe && this.#programs.unavailable.includes(status)) conclude({ kind: "stopped" }, false)
        else conclude(this.#programs.finding(status), false)
      })
    })
    return { finding, cancel: () => cancel() }
  }

  /** If nothing runs, the program itself is asked as well, because it may say that something is missing. */
  async obstacle(): Promise<Obstacle | undefined> {
    const missing = this.#missingProgram()
    if (missing !== undefined || this.#state !== "stopped" || this.#programs.unavailable.length === 0)
      return missing
    const { monitorTimeout, name } = this.config
    const child = this.#operated.spawnMonitor(neverStarted, millis(0))
    const timer = setTimeout(() => {
      if (child.pid !== undefined) void endGroup(child.pid)
    }, monitorTimeout)
    const status = await new Promise<number | null>((resolve) => {
      child.on("error", () => resolve(null))
      child.on("exit", resolve)
    })
    clearTimeout(timer)
    if (status === null || !this.#programs.unavailable.includes(status)) return undefined
    const reason = this.#programs.failure("monitor", status) ?? `exit status ${status}`
    return { cause: "no-program", detail: `${name}: ${reason}` }
  }

  close(): void {
    this.#operated.close()
  }

  #missingProgram(): Obstacle | undefined {
    const programs = new Set(actions.map((action) => this.#programs.line(action)[0]))
    return [...programs].map(missingProgram).find((problem) => problem !== undefined)
  }

  #didNothing(outcome: Outcome): boolean {
    if (outcome.kind === "not-begun") return true
    const { unavailable } = this.#programs
    return outcome.kind === "exited" && [...unavailable, noProgramStatus].includes(outcome.status)
  }
}

export function missingProgram(program = ""): Obstacle | undefined {
  const detail = canRun(program) ? interpreterProblem(program) : `${program} cannot be run`
  return detail === undefined ? undefined : { cause: "no-program", detail }
}

/** An action with the outcome of its program. */
interface OperatedAction extends Action {
  readonly outcome: Promise<Outcome>
}

/** Runs the programs of a resource. */
export class OperatedPrograms {
  readonly #config: ResourceConfig
  readonly #programs: Programs
  readonly #context: ResourceContext
  readonly #output: OutputFile
  #count = 0

  constructor(config: ResourceConfig, programs: Programs, context: ResourceContext) {
    this.#config = config
    this.#programs = programs
    this.#context = context
    this.#output = new OutputFile(
      join(context.runtimeDirectory, "output"),
      `${context.service}~${config.name}`,
      (text) => context.printed(config.name, text),
    )
  }

  start(epoch: string, deadline: AdjustedInstant): OperatedAction {
    return this.#operate("start", epoch, deadline)
  }

  stop(epoch: string): OperatedAction {
    return this.#operate("stop", epoch, undefined)
  }

  spawnMonitor(epoch: string, interval: Millis): ChildProcess {
    const [program = "", ...parameters] = this.#programs.line("monitor")
    const output = this.#output.forProgram()
    return spawn(program, parameters, {
      detached: true,
      stdio: ["ignore", output, output],
      env: { ...process.env, ...this.#environment("monitor", epoch, interval) },
    })
  }

  close(): void {
    this.#output.close()
  }

  #operate(action: "start" | "stop", epoch: string, deadline: AdjustedInstant | undefined): OperatedAction {
    const { startTimeout, stopTimeout, name } = this.#config
    const { service, runtimeDirectory } = this.#context
    this.#count += 1
    const operation = startOperation({
      record: {
        id: `${service}.${name}.${action}.${process.pid}-${this.#count}`,
        service,
        resource: name,
        action,
        boot: bootId(),
      },
      directory: operationsDirectory(runtimeDirectory),
      program: this.#programs.line(action),
      environment: this.#environment(action, epoch, millis(0)),
      timeLimit: action === "start" ? startTimeout : stopTimeout,
      deadline,
      output: this.#output.forProgram(),
    })
    const failure = operation.outcome.then((outcome) => {
      this.#output.drain()
      return outcome.kind === "exited" ? this.#programs.failure(action, outcome.status) : failureOf(outcome)
    })
    return { outcome: operation.outcome, failure, cancel: () => operation.cancel() }
  }

  /** The values of the agent win over those that the configuration sets. */
  #environment(action: ProgramAction, epoch: string, interval: Millis): Readonly<Record<string, string>> {
    return {
      ...this.#programs.environment(action, interval),
      ...this.#context.environment,
      QUORUMBEAT_RESOURCE: this.#config.name,
      QUORUMBEAT_EPOCH: epoch,
      QUORUMBEAT_ACTION: action,
    }
  }
}
