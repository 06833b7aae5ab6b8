/**
 * The real-time side of the control process: starts it, sends to it, and runs without it. The control process
 * may be slow, stopped or killed. Nothing here waits for it, and no failure of it extends a right.
 *
 * - At most one report of the state waits to be sent, because the next one replaces it.
 * - The rest of the backlog is limited. Above `backlogSoft`, log lines and trace are dropped and counted.
 *   Above `backlogHard`, or if a ping stays unanswered for `pingTimeout`, the process is killed. It has
 *   `startTimeout` for its first answer.
 * - When the process exits, it is restarted. The delay doubles while it keeps exiting soon after its start.
 * - Unanswered requests fail when the process exits, so the core gets exactly one outcome for each post and
 *   each operation.
 */
import type { AdjustedInstant, Instant, Millis } from "../../protocol/units.ts"
import { after, elapsed, instant, millis } from "../../protocol/units.ts"
import type { NodeEvent, OperatorCommand } from "../core/step/events.ts"
import { LineReader } from "./line-reader.ts"
import type {
  ControlEffect,
  ControlEvent,
  ControlSetup,
  FromControl,
  HealthSample,
  LogLine,
  Report,
  StateReport,
  ToControl,
} from "./messages.ts"

/** A running control process. `spawnControl` starts a real one; tests use a stand-in. */
export interface ControlProcess {
  /** Bytes that the other side has not read yet. */
  readonly backlog: number
  write(line: string): void
  /** Raises its priority for a moment. */
  hurry?(): void
  /** Closes the connection. A working control process then stops its services and exits. */
  end(): void
  kill(): void
  received: (chunk: Buffer) => void
  /** Called once, when the process has exited. */
  ended: (reason: string) => void
}

export interface ControlLinkOptions {
  readonly start: () => ControlProcess
  readonly setup: ControlSetup
  readonly now: () => Instant
  readonly event: (event: NodeEvent) => void
  readonly command: (request: number, command: OperatorCommand) => void
  readonly keepRecord: (request: number) => void
  readonly statusWanted: () => void
  readonly health: (sample: HealthSample) => void
  /** Writes a log line directly, if there is no control process when the agent exits. */
  readonly stderr: (line: LogLine) => void
  readonly log: (level: LogLine["level"], event: string, fields: LogLine["fields"]) => void
}

export const backlogSoft = 256 * 1024
export const backlogHard = 2 * 1024 * 1024
export const pingTimeout = millis(10_000)
/** Timeout for the first answer. On a very slow or busy machine, startup takes longer than a ping may. */
export const startTimeout = millis(60_000)
const pingInterval = millis(1_000)
/**
 * Number of log lines buffered while no control process runs, so that operators see why it exited.
 */
const linesKeptMax = 200
const restartDelayMin = millis(100)
const restartDelayMax = millis(5_000)
/** A process that ran this long is considered healthy, so the backoff is reset. */
const stableAfter = millis(10_000)

/** Clients wait for these. */
const urgentEffects: readonly ControlEffect["kind"][] = [
  "prepare-service",
  "start-service",
  "drain-service",
  "stop-service",
]

export class ControlLink {
  readonly #options: ControlLinkOptions
  #setup: ControlSetup
  #process: ControlProcess | undefined
  /** Whether the current control process has reported the state of the services. */
  #connected = false
  /** Whether the current control process has connected or answered a ping. */
  #hasAnswered = false
  #ending: (() => void) | undefined
  #startedAt = instant(0)
  #delay: Millis = restartDelayMin
  #restart: NodeJS.Timeout | undefined
  /** Unanswered requests, each with the failure event for the core in case no answer can come. */
  readonly #unanswered = new Map<string, NodeEvent>()
  readonly #kept: LogLine[] = []
  #pinged: { readonly id: number; readonly at: Instant } | undefined
  #pingId = 0
  #nextPing = instant(0)
  /** Bytes written to the current control process, and where the last report of the state lies in them. */
  #written = 0
  #lastState = { end: 0, length: 0 }
  droppedLines = 0
  starts = 0

  constructor(options: ControlLinkOptions) {
    this.#options = options
    this.#setup = options.setup
  }

  /** The control process opens the local API before it connects. */
  get isConnected(): boolean {
    return this.#connected
  }

  start(): void {
    const process = this.#options.start()
    const reader = new LineReader<FromControl>((message) => this.#received(process, message))
    process.received = (chunk) => {
      try {
        reader.push(chunk)
      } catch (cause) {
        this.#options.log("error", "control-unreadable", { reason: String(cause) })
        process.kill()
      }
    }
    process.ended = (reason) => this.#ended(process, reason)
    this.#process = process
    this.#startedAt = this.#options.now()
    this.#pinged = undefined
    this.#hasAnswered = false
    this.#written = 0
    this.#lastState = { end: 0, length: 0 }
    this.#nextPing = after(this.#startedAt, pingInterval)
    this.starts += 1
    this.#write({ kind: "setup", setup: this.#setup })
    for (const line of this.#kept.splice(0)) this.#write({ kind: "log", line })
  }

  /** Sets the configuration for the current control process and all later ones. */
  reconfigure(config: ControlSetup["config"], document: string): void {
    this.#setup = { ...this.#setup, config, document }
    if (this.#process !== undefined) this.#write({ kind: "reconfigure", config, document })
  }

  /** Sets the replication passwords for the current control process and all later ones. */
  changePasswords(replicationPasswords: ControlSetup["replicationPasswords"]): void {
    this.#setup = { ...this.#setup, replicationPasswords }
    if (this.#process !== undefined) this.#write({ kind: "passwords-changed", replicationPasswords })
  }

  /** Forwards an effect. If no control process can execute it, the failure is reported as an event. */
  effect(effect: ControlEffect): void {
    if (urgentEffects.includes(effect.kind)) this.#process?.hurry?.()
    if (isUnanswered(effect)) {
      // The core repeats all its orders when a control process connects. A hint or a drain may be lost.
      if (this.#connected) this.#write({ kind: "effect", effect })
      return
    }
    if (effect.kind === "answer-question" || effect.kind === "permit-fence") {
      // The asking node has its own timeout, and a request to fence fails with its process.
      this.#write({ kind: "effect", effect })
      return
    }
    const failure = failureOf(effect)
    const isService = "service" in effect
    const isThere = isService ? this.#connected : this.#process !== undefined
    if (!isThere) {
      this.#options.event(failure)
      return
    }
    this.#unanswered.set(questionOf(failure), failure)
    this.#write({ kind: "effect", effect })
  }

  /** The process will exit without stopping anything (SPEC LC31). */
  keepServices(): void {
    this.#write({ kind: "keep-services" })
  }

  answer(message: Extract<ToControl, { kind: "answer" }>): void {
    if (this.#process !== undefined) this.#write(message)
  }

  /** Sends log or trace. Dropped and counted if the control process does not keep up. */
  report(report: Report): void {
    if (this.#process === undefined) {
      if (report.kind === "log") this.#keep(report.line)
      return
    }
    if (this.#process.backlog - this.#waitingState(this.#process) > backlogSoft)
      this.droppedLines += report.kind === "trace" ? report.line.split("\n").length : 1
    else this.#write(report)
  }

  /** Returns false, without building the report, if there is no control process or it does not keep up. */
  reportState(report: () => StateReport): boolean {
    if (this.#process === undefined) return false
    if (this.#waitingState(this.#process) > 0 || this.#process.backlog > backlogSoft) return false
    const start = this.#written
    this.#write(report())
    this.#lastState = { end: this.#written, length: this.#written - start }
    return true
  }

  /** How many bytes of the backlog belong to the last report of the state. */
  #waitingState({ backlog }: ControlProcess): number {
    const { end, length } = this.#lastState
    const sent = this.#written - backlog
    return Math.min(Math.max(end - sent, 0), length)
  }

  /** To be called about once a second. Sends pings, and kills a process that does not answer. */
  supervise(now: Instant, unchangedAt?: AdjustedInstant): void {
    if (this.#process === undefined) return
    if (this.#pinged !== undefined) {
      const timeout = this.#hasAnswered ? pingTimeout : startTimeout
      if (elapsed(this.#pinged.at, now) > timeout) this.#kill("control-unresponsive")
    } else if (now >= this.#nextPing) {
      this.#pingId += 1
      this.#pinged = { id: this.#pingId, at: now }
      this.#nextPing = after(now, pingInterval)
      this.#write({ kind: "ping", id: this.#pingId, unchangedAt })
    }
  }

  /**
   * Lets the process shut down cleanly, and kills it after the timeout. Log lines that it never received are
   * written here.
   */
  async finish(timeout: Millis): Promise<void> {
    clearTimeout(this.#restart)
    const process = this.#process
    if (process !== undefined) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(() => process.kill(), timeout)
        this.#ending = () => {
          clearTimeout(timer)
          resolve()
        }
        process.end()
      })
    }
    for (const line of this.#kept.splice(0)) this.#options.stderr(line)
  }

  #received(process: ControlProcess, message: FromControl): void {
    if (process !== this.#process) return
    switch (message.kind) {
      case "event":
        this.#eventReceived(message.event)
        break
      case "command":
        this.#options.command(message.request, message.command)
        break
      case "keep-record":
        this.#options.keepRecord(message.request)
        break
      case "status-wanted":
        this.#options.statusWanted()
        break
      case "probe":
        this.#write({ kind: "answer", request: message.request, result: { kind: "done", message: "" } })
        break
      case "pong":
        this.#hasAnswered = true
        if (message.id === this.#pinged?.id) this.#pinged = undefined
        if (message.sample !== undefined) this.#options.health(message.sample)
        break
    }
  }

  #eventReceived(event: ControlEvent): void {
    if (event.kind === "control-connected") {
      this.#connected = true
      // Its start is over, so `pingTimeout` applies from now on, also to a ping that is already waiting.
      this.#hasAnswered = true
      this.#pinged &&= { ...this.#pinged, at: this.#options.now() }
    }
    this.#unanswered.delete(questionOf(event))
    this.#options.event(event)
  }

  #ended(process: ControlProcess, reason: string): void {
    if (process !== this.#process) return
    this.#process = undefined
    const wasConnected = this.#connected
    this.#connected = false
    const unanswered = [...this.#unanswered.values()]
    this.#unanswered.clear()
    if (this.#ending !== undefined) {
      this.#ending()
      return
    }
    this.#options.log("warn", "control-ended", { reason })
    for (const failure of unanswered) this.#options.event(failure)
    if (wasConnected) this.#options.event({ kind: "control-lost" })
    if (elapsed(this.#startedAt, this.#options.now()) >= stableAfter) this.#delay = restartDelayMin
    this.#restart = setTimeout(() => this.start(), this.#delay)
    this.#delay = millis(Math.min(this.#delay * 2, restartDelayMax))
  }

  #write(message: ToControl): void {
    const process = this.#process
    if (process === undefined) return
    const line = `${JSON.stringify(message)}\n`
    process.write(line)
    this.#written += line.length
    if (process.backlog > backlogHard) this.#kill("control-backlog")
  }

  #kill(event: string): void {
    this.#options.log("error", event, { backlog: this.#process?.backlog ?? 0 })
    this.#pinged = undefined
    this.#process?.kill()
  }

  #keep(line: LogLine): void {
    this.#kept.push(line)
    if (this.#kept.length <= linesKeptMax) return
    this.#kept.shift()
    this.droppedLines += 1
  }
}

/** The core waits for no answer to these. */
const unanswered = [
  "replicate",
  "keep-clone",
  "prepare-service",
  "drain-service",
  "probe-networks",
  "clean-up-service",
] as const
type Unanswered = Extract<ControlEffect, { kind: (typeof unanswered)[number] }>

function isUnanswered(effect: ControlEffect): effect is Unanswered {
  return unanswered.some((kind) => kind === effect.kind)
}

/** The event for the core if the effect can no longer be answered. */
function failureOf(
  effect: Exclude<ControlEffect, Unanswered | { kind: "answer-question" | "permit-fence" }>,
): NodeEvent {
  const reason = "control-away"
  switch (effect.kind) {
    case "post-summary":
      return { kind: "witness-failed", post: effect.post, reason }
    case "start-service":
      return {
        kind: "service-start-failed",
        operation: effect.operation,
        service: effect.service,
        reason,
        obstacle: { cause: "no-control", detail: "the control process exited" },
      }
    case "look-at-service":
      return {
        kind: "service-looked-at",
        service: effect.service,
        obstacle: { cause: "no-control", detail: "the control process exited" },
      }
    case "stop-service":
      return { kind: "service-stop-failed", operation: effect.operation, service: effect.service, reason }
    case "fence-node":
      return { kind: "fence-failed", operation: effect.operation, reason }
  }
}

/** Identifies the request that an event answers. */
function questionOf(event: NodeEvent): string {
  if ("post" in event) return `post ${event.post}`
  if ("operation" in event && event.kind !== "fence-ready") return `operation ${event.operation}`
  return event.kind === "service-looked-at" ? `look ${event.service}` : ""
}
