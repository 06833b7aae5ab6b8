/**
 * Runs the operator's hook programs when something changes (SPEC H18).
 *
 * Hooks run one at a time, in the order of the changes, with a timeout. The queue of changes is limited.
 * Hooks are only notified, and no right depends on them.
 */
import { spawn } from "node:child_process"
import { asOneLine } from "../../host/programs/one-line.ts"
import { endGroup } from "../../host/programs/processes.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { Log } from "../log-writer.ts"
import { type Transition, transitionsBetween } from "../transitions.ts"
import { hookProblem } from "./program.ts"

export interface HooksOptions {
  readonly programs: readonly string[]
  /** QUORUMBEAT_CLUSTER, _SITE, _NODE. */
  readonly environment: Readonly<Record<string, string>>
  readonly log: Log
  /** Time limit for one program in ms. `undefined` for 10 s. */
  readonly timeLimit?: number
}

/**
 * Queue length: enough for a cluster of maximum size to re-form twice. Beyond that the oldest changes are
 * dropped, because the newest show the current state.
 */
const waitingMax = 256
const timeLimit = 10_000
/** Time in ms for the remaining hooks when the agent exits. */
const closingLimit = 5_000
/** Characters of output kept to explain a failure. */
const printedMax = 1_000

export class Hooks {
  readonly #options: HooksOptions
  readonly #waiting: Transition[] = []
  #seen: NodeStatus | undefined
  #running: Promise<void> | undefined
  #group: number | undefined
  #isClosed = false

  constructor(options: HooksOptions) {
    this.#options = options
  }

  /** To be called with each new status of the node. */
  see(status: NodeStatus): void {
    if (this.#options.programs.length === 0 || this.#isClosed) return
    this.#waiting.push(...transitionsBetween(this.#seen, status))
    this.#seen = status
    const tooMany = this.#waiting.length - waitingMax
    if (tooMany > 0) {
      this.#waiting.splice(0, tooMany)
      this.#options.log("error", "hooks-dropped", { count: tooMany })
    }
    this.#running ??= this.#runAll().finally(() => {
      this.#running = undefined
    })
  }

  /**
   * Runs the queued hooks for up to `limit` ms. After that no hook is started, and a running one is killed.
   */
  async close(limit = closingLimit): Promise<void> {
    const timer = setTimeout(() => this.#end(), limit)
    await this.#running
    clearTimeout(timer)
    this.#isClosed = true
  }

  #end(): void {
    this.#isClosed = true
    this.#waiting.length = 0
    if (this.#group !== undefined) void endGroup(this.#group)
  }

  async #runAll(): Promise<void> {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      for (const program of this.#options.programs) {
        if (this.#isClosed) return
        const problem = hookProblem(program) ?? (await this.#run(program, next))
        if (problem === undefined) continue
        const { what, subject, to } = next
        this.#options.log("error", "hook-failed", { program, what, subject, to, reason: problem })
      }
    }
  }

  /** Returns the reason if the program failed, otherwise `undefined`. */
  async #run(program: string, transition: Transition): Promise<string | undefined> {
    const child = spawn(program, [], {
      detached: true,
      stdio: ["ignore", "pipe", "pipe"],
      env: { ...process.env, ...this.#options.environment, ...variablesOf(transition) },
    })
    this.#group = child.pid
    let printed = ""
    const note = (chunk: Buffer): void => {
      printed = (printed + chunk.toString("utf8")).slice(0, printedMax)
    }
    child.stdout.on("data", note)
    child.stderr.on("data", note)
    const limit = this.#options.timeLimit ?? timeLimit
    let timer: NodeJS.Timeout | undefined
    let isLate = false
    const ended = await new Promise<string | undefined>((resolve) => {
      child.on("error", (cause) => resolve(cause.message))
      child.on("exit", (status, signal) => {
        resolve(status === 0 ? undefined : `exit status ${status ?? signal}`)
      })
      timer = setTimeout(() => {
        isLate = true
        // A program may survive SIGKILL because it waits in the kernel. It must not hold up the others.
        if (child.pid !== undefined) void endGroup(child.pid).then(() => resolve(undefined))
      }, limit)
    })
    clearTimeout(timer)
    // Processes that the program left behind may keep the pipes open, so nothing waits for the pipes to
    // close.
    child.stdout.destroy()
    child.stderr.destroy()
    this.#group = undefined
    const reason = isLate ? `timed out after ${limit} ms` : ended
    if (reason === undefined || this.#isClosed) return undefined
    const words = asOneLine(printed)
    return words === "" ? reason : `${reason}: ${words}`
  }
}

function variablesOf({ what, subject, from, to, more }: Transition): Readonly<Record<string, string>> {
  const named = Object.entries(more).map(([name, value]) => [`QUORUMBEAT_${name}`, value])
  return {
    QUORUMBEAT_CHANGE: what,
    QUORUMBEAT_SUBJECT: subject,
    QUORUMBEAT_FROM: from,
    QUORUMBEAT_TO: to,
    ...Object.fromEntries(named),
  }
}
