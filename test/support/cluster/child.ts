/**
 * Processes that a demo, benchmark or end-to-end test starts. Each is the leader of its own process group, so that Ctrl-C
 * in a terminal reaches only their parent, and killing one also kills its descendants.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { closeSync, openSync, readFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"

export interface ChildOptions {
  /** A human-readable name, used in messages. */
  readonly name: string
  readonly program: readonly string[]
  /** Standard output and error are appended here. */
  readonly logFile: string
  /** A channel for `process.send` between the two. */
  readonly ipc?: boolean
  readonly environment?: Readonly<Record<string, string>>
}

/** All started processes that are not known to have exited: whatever happens, `endAll` leaves none behind. */
const running = new Set<Child>()

export class Child {
  readonly name: string
  readonly logFile: string
  readonly pid: number
  /** Resolves once it has exited. */
  readonly ended: Promise<void>
  readonly process: ChildProcess
  #fate = "runs"

  constructor({ name, program, logFile, ipc, environment }: ChildOptions) {
    const [executable = "", ...parameters] = program
    const log = openSync(logFile, "a")
    this.name = name
    this.logFile = logFile
    this.process = spawn(executable, parameters, {
      detached: true,
      stdio: ["ignore", log, log, ...(ipc === true ? ["ipc" as const] : [])],
      env: { ...withoutProxy(), ...environment },
    })
    closeSync(log)
    if (this.process.pid === undefined) throw new Error(`${name}: ${executable} cannot be started`)
    this.pid = this.process.pid
    this.ended = new Promise((resolve) => {
      this.process.once("exit", (status, signal) => {
        this.#fate = signal === null ? `ended with status ${status}` : `was ended by ${signal}`
        running.delete(this)
        resolve()
      })
    })
    running.add(this)
  }

  get isRunning(): boolean {
    return this.#fate === "runs"
  }

  /** Describes whether it is running, or how it exited. */
  get fate(): string {
    return this.#fate
  }

  /** Signals the process itself. */
  signal(signal: NodeJS.Signals): void {
    if (this.isRunning) this.process.kill(signal)
  }

  /** Signals the process and everything in its group. */
  signalGroup(signal: NodeJS.Signals): void {
    try {
      process.kill(-this.pid, signal)
    } catch {
      // The whole group is gone already.
    }
  }

  /** Kills it immediately, with all its descendants. */
  async kill(): Promise<void> {
    this.signalGroup("SIGKILL")
    await this.ended
  }

  /** Asks the process to exit, and kills it after the timeout (in milliseconds). */
  async stop(timeout: number): Promise<void> {
    this.signal("SIGTERM")
    await Promise.race([this.ended, sleep(timeout, undefined, { ref: false })])
    await this.kill()
  }

  /** The last lines of what it has printed. */
  lastWords(lines = 12): string {
    return readFileSync(this.logFile, "utf8").trimEnd().split("\n").slice(-lines).join("\n")
  }
}

/** Everything is on this machine: a proxy would only get in the way. */
function withoutProxy(): NodeJS.ProcessEnv {
  return { ...process.env, NO_PROXY: "127.0.0.1,localhost", no_proxy: "127.0.0.1,localhost" }
}

/** Kills every remaining process. Returns immediately; for signal handlers and final cleanup. */
export function endAll(): void {
  for (const child of running) child.signalGroup("SIGKILL")
}

/** Runs a program to completion; resolves with its standard output, or rejects with the error. */
export async function run(program: readonly string[], acceptable: readonly number[] = [0]): Promise<string> {
  const [executable = "", ...parameters] = program
  const child = spawn(executable, parameters, {
    stdio: ["ignore", "pipe", "pipe"],
    env: withoutProxy(),
  })
  let output = ""
  let errors = ""
  child.stdout.on("data", (chunk: Buffer) => {
    output += chunk.toString()
  })
  child.stderr.on("data", (chunk: Buffer) => {
    errors += chunk.toString()
  })
  const status = await new Promise<number>((resolve, reject) => {
    child.on("error", reject)
    child.on("close", (code) => resolve(code ?? -1))
  })
  if (acceptable.includes(status)) return output.trim()
  throw new Error(
    `${parameters.slice(1, 4).join(" ")} ended with status ${status}: ${errors.trim() || output}`,
  )
}

export function childrenOf(pid: number): readonly number[] {
  try {
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").trim()
    return children === "" ? [] : children.split(" ").map(Number)
  } catch {
    // Gone.
    return []
  }
}

/** A zombie's descriptors stay open until its last thread has exited. */
export function hasExited(pid: number): boolean {
  try {
    return /^State:\s+Z.*^Threads:\s+1$/ms.test(readFileSync(`/proc/${pid}/status`, "utf8"))
  } catch {
    // Gone.
    return true
  }
}

export function commandLine(pid: number): readonly string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0")
  } catch {
    // Gone.
    return []
  }
}

export function commandName(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/comm`, "utf8").trim()
  } catch {
    // Gone.
    return ""
  }
}

export function signalAll(processes: readonly number[], signal: NodeJS.Signals): void {
  for (const pid of processes) {
    try {
      process.kill(pid, signal)
    } catch {
      // Gone.
    }
  }
}
