/**
 * The processes of one server, found by their working directory: PostgreSQL changes to its data when it
 * starts. That finds them whoever has started them (this agent, a former one, systemd or a person), and each
 * of them is a session and group of its own.
 */
import { spawn } from "node:child_process"
import { readdirSync, readlinkSync, realpathSync } from "node:fs"
import { basename, join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { readStat } from "../../host/programs/processes.ts"
import { readOwned } from "./owner.ts"

/** What the server writes to `postmaster.pid`, one value in each line. */
export interface RunningServer {
  readonly pid: number
  readonly port: number
  readonly socketDirectory: string
  /** Clients may connect. */
  readonly isReady: boolean
}

/** Time in ms that processes have to end after SIGKILL. On a busy machine 20 sessions took 2 s. */
const killPatience = 10_000
const poll = 20

/** `undefined` if no server runs on these data. */
export function runningServer(data: string): RunningServer | undefined {
  const lines = (readOwned(join(data, "postmaster.pid")) ?? "").split("\n").map((line) => line.trim())
  const [pid = "", , , port = "", socketDirectory = "", , , status = ""] = lines
  // The file stays after a crash, and its process id may belong to another program by now.
  if (!/^\d+$/.test(pid) || !isAtWork(Number(pid), realPathOf(data))) return undefined
  return { pid: Number(pid), port: Number(port), socketDirectory, isReady: status === "ready" }
}

export interface SpawnedServer {
  /** Gives the reason once the server has ended or cannot be run. */
  failure(): string | undefined
  /** `killServer` does not find the programs that come before the server, such as `setpriv`. */
  kill(): void
}

/** Starts a server that keeps running when this process ends. */
export function spawnServer(data: string, log: string, command: readonly string[]): SpawnedServer {
  const [program = "", ...parameters] = command
  const env = { PATH: process.env.PATH, LC_ALL: "C.UTF-8" }
  const child = spawn(program, parameters, { cwd: data, detached: true, stdio: "ignore", env })
  child.unref()
  let reason: string | undefined
  child.on("exit", () => {
    reason = `the server has ended; ${log} has the reason`
  })
  child.on("error", (cause) => {
    reason = `the server cannot be run: ${cause.message}`
  })
  return { failure: () => reason, kill: () => child.kill("SIGKILL") }
}

/**
 * Kills all processes of the server: the first one, which would start others, and then those that it has
 * started. Returns `false` if some do not end.
 */
export async function killServer(data: string): Promise<boolean> {
  const folder = realPathOf(data)
  for (let waited = 0; waited <= killPatience; waited += poll) {
    const processes = processesAt(folder)
    if (processes.length === 0) return true
    const leader = runningServer(data)?.pid
    for (const pid of leader === undefined ? processes : [leader]) signal(pid, "SIGKILL")
    await sleep(poll)
  }
  return false
}

/** Sends a signal to the server's first process, if there is one. */
export function signalServer(data: string, name: NodeJS.Signals): void {
  const pid = runningServer(data)?.pid
  if (pid !== undefined) signal(pid, name)
}

function processesAt(folder: string): readonly number[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => isAtWork(pid, folder))
}

function isAtWork(pid: number, folder: string): boolean {
  return linkOf(pid, "cwd") === folder && isServer(pid) && readStat(pid)?.alive === true
}

/** Not a person's shell that is in the directory. The name has an addition once the program was upgraded. */
function isServer(pid: number): boolean {
  return basename(linkOf(pid, "exe").replace(/ \(deleted\)$/, "")) === "postgres"
}

function linkOf(pid: number, name: "cwd" | "exe"): string {
  try {
    return readlinkSync(`/proc/${pid}/${name}`)
  } catch {
    // The process has ended, or belongs to the kernel.
    return ""
  }
}

function realPathOf(data: string): string {
  try {
    return realpathSync(data)
  } catch {
    // There are no data yet, so no process is there.
    return data
  }
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name)
  } catch {
    // The process has ended.
  }
}
