/**
 * Finds a server's processes by their working directory, because PostgreSQL changes to its data directory at
 * startup. This works whoever started them (this agent, a previous one, systemd or an operator), and although
 * each of them has its own session and process group.
 */
import { spawn } from "node:child_process"
import { readdirSync, readlinkSync, realpathSync } from "node:fs"
import { basename, join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { tryOr } from "../../../protocol/result.ts"
import { listOptional, readOptional } from "../../host/kernel/optional-files.ts"
import { readStat, sendSignal } from "../../host/programs/processes.ts"
import { readOwned } from "./owner.ts"
import { readControlFile } from "./standby/control-file.ts"

/** The contents of `postmaster.pid`, which has one value per line. */
export interface RunningServer {
  readonly pid: number
  readonly port: number
  readonly socketDirectory: string
  /** `ready` once clients may connect. Otherwise empty, `starting`, `stopping`, or `standby` without them. */
  readonly status: string
}

/** Time in ms. */
const poll = 20

/** Returns `undefined` if no server is running on this data directory. */
export function runningServer(data: string): RunningServer | undefined {
  const lines = (readOwned(join(data, "postmaster.pid")) ?? "").split("\n").map((line) => line.trim())
  const [pid = "", , , port = "", socketDirectory = "", , , status = ""] = lines
  // The file remains after a crash, and its PID may have been reused.
  if (!/^\d+$/.test(pid) || !isServerIn(Number(pid), realPathOf(data))) return undefined
  if (isHungAfterKill(Number(pid))) return undefined
  return { pid: Number(pid), port: Number(port), socketDirectory, status }
}

export interface SpawnedServer {
  /** Returns the reason once the server has exited or could not be spawned. */
  failure(): string | undefined
  /** Needed because `killServer` does not find wrappers such as `setpriv` that have not yet run `exec`. */
  kill(): void
}

/** The descriptor on which a server that the agent starts inherits its data directory (SPEC PG32.1). */
export const dataDescriptor = 9

/** The log is opened and the variables are set as the owner, because the owner controls both. */
export const withOutput = [
  "sh",
  "-c",
  `exec >>"$1" 2>&1 ${dataDescriptor}<. && shift && eval "$EXPORTS" && unset EXPORTS && exec "$@"`,
  "sh",
]

/** Starts a server that keeps running when this process exits. */
export function spawnServer(
  data: string,
  log: string,
  command: readonly string[],
  exports: string,
  exited: () => void = () => undefined,
): SpawnedServer {
  const [program = "", ...parameters] = command
  const env = { PATH: process.env.PATH, LC_ALL: "C.UTF-8", EXPORTS: exports }
  const child = spawn(program, parameters, { cwd: data, detached: true, stdio: "ignore", env })
  child.unref()
  let reason: string | undefined
  child.on("exit", () => {
    reason = `the server exited; see ${log}`
    exited()
  })
  child.on("error", (cause) => {
    reason = `the server cannot be run: ${cause.message}`
  })
  return { failure: () => reason, kill: () => child.kill("SIGKILL") }
}

/** Time in ms after which a killed process is assumed to be waiting for a disk. */
const exitTimeout = 2_000

/**
 * Kills the postmaster first, because it would start new processes. Returns `false` if a process survives.
 * One that hangs in the kernel with SIGKILL pending is no survivor: it never runs again (SPEC PG20).
 */
export async function killServer(data: string, timeLimit: number): Promise<boolean> {
  const folder = realPathOf(data)
  for (let waited = 0; waited <= timeLimit; waited += poll) {
    const processes = processesAt(folder)
    if (processes.length === 0 || (waited >= exitTimeout && processes.every(isHungAfterKill))) return true
    signalServer(data, "SIGKILL")
    for (const pid of processes) sendSignal(pid, "SIGKILL")
    await sleep(poll)
  }
  return false
}

/** Whether killed processes still wait for the disk. Whatever else touches it would hang too. */
export function hasHungProcesses(data: string): boolean {
  return processesAt(realPathOf(data)).some(isHungAfterKill)
}

export const hungDisk = (data: string): string => `the disk of ${data} does not respond`

/** SIGKILL is bit 8 of the mask of pending signals. */
function isHungAfterKill(pid: number): boolean {
  const status = fileOf(pid, "status")
  const pending = /^ShdPnd:\s*\w*(\w{3})$/m.exec(status)?.[1] ?? "0"
  return /^State:\s*D/m.test(status) && (Number.parseInt(pending, 16) & 0x100) !== 0
}

/** Sends a signal to the postmaster, if it is running. */
export function signalServer(data: string, name: NodeJS.Signals): void {
  const pid = runningServer(data)?.pid
  if (pid !== undefined) sendSignal(pid, name)
}

/**
 * Whether a server may be started. A postmaster may be about to write its PID file. Processes that have lost
 * their postmaster are killed, because they keep a new one from starting.
 */
export function isVacant(data: string): boolean {
  const processes = processesAt(realPathOf(data))
  const areOrphans = processes.every((pid) => fileOf(pid, "cmdline").startsWith("postgres: "))
  if (areOrphans) for (const pid of processes) sendSignal(pid, "SIGKILL")
  return processes.length === 0
}

/** Until a killed postmaster is reaped, PostgreSQL takes the lock on its socket for valid. */
export async function awaitReaping(data: string, signal: AbortSignal): Promise<void> {
  const pid = Number.parseInt(readOwned(join(data, "postmaster.pid")) ?? "", 10)
  for (let waited = 0; waited < exitTimeout && /^State:\s*Z/m.test(fileOf(pid, "status")); waited += poll)
    await sleep(poll, undefined, { signal })
}

/** Process titles are not translated. They may have `cluster_name` before the kind, and a state after it. */
const titles = {
  startup: /^postgres: (.*: )?startup *($|recovering |waiting)/,
  walreceiver: /^postgres: (.*: )?walreceiver *($|streaming |restarting |idle$)/,
  archiver: /^postgres: (.*: )?archiver *($|archiving |last was |failed on )/,
  checkpointer: /^postgres: (.*: )?checkpointer *($|performing )/,
}

function titleOf(pid: number): string {
  return fileOf(pid, "cmdline").replaceAll("\0", " ").trim()
}

function processOf(data: string, kind: keyof typeof titles): number | undefined {
  return processesAt(realPathOf(data)).find((pid) => titles[kind].test(titleOf(pid)))
}

/** Whether a login to this database through the socket waits for a lock. */
export function hasLockedLogin(data: string, database: string): boolean {
  const endings = ["initializing", "authentication", "startup"].map(
    (step) => ` ${database} [local] ${step} waiting`,
  )
  return processesAt(realPathOf(data))
    .map(titleOf)
    .some((title) => endings.some((ending) => title.endsWith(ending)))
}

/**
 * Ends the processes of connections whose client has not sent its first packet. They have no title yet. Up to
 * version 17, one that begins during a shutdown keeps the server from exiting for `authentication_timeout`.
 */
export function endSilentLogins(data: string): void {
  const postmaster = runningServer(data)?.pid
  if (postmaster === undefined) return
  for (const pid of processesAt(realPathOf(data)))
    if (pid !== postmaster && !titleOf(pid).startsWith("postgres: ")) sendSignal(pid, "SIGTERM")
}

/** Returns whether there is such a process. */
export function signalProcess(data: string, kind: keyof typeof titles, name: NodeJS.Signals): boolean {
  const pid = processOf(data, kind)
  if (pid !== undefined) sendSignal(pid, name)
  return pid !== undefined
}

/** Tells a long recovery or shutdown from a hung one, without a connection. */
export class Activity {
  readonly #data: string
  readonly #seen = new Set<string>()

  constructor(data: string) {
    this.#data = data
  }

  /**
   * Whether the startup process has opened another file or read from the disk since the last call, or the
   * shutdown checkpoint has written. A standby that polls for WAL does neither.
   */
  hasProgressed(): boolean {
    const isStopping = runningServer(this.#data)?.status === "stopping"
    const pid = processOf(this.#data, isStopping ? "checkpointer" : "startup")
    if (pid === undefined) return false
    const counter = (isStopping ? /^wchar.*/m : /^read_bytes.*/m).exec(fileOf(pid, "io"))?.[0] ?? ""
    const before = this.#seen.size
    for (const sign of [counter, ...openFilesOf(pid)]) this.#seen.add(sign)
    return this.#seen.size > before
  }

  /** Whether the server is a standby whose startup process sleeps, as it does when it waits for WAL. */
  isIdle(): boolean {
    const pid = processOf(this.#data, "startup")
    if (pid === undefined || readControlFile(this.#data).state !== "archive-recovery") return false
    return /^State:\s+S/m.test(fileOf(pid, "status"))
  }
}

function openFilesOf(pid: number): readonly string[] {
  return listOptional(`/proc/${pid}/fd`).map((descriptor) => linkOf(pid, `fd/${descriptor}`))
}

function fileOf(pid: number, name: "cmdline" | "io" | "status"): string {
  return readOptional(`/proc/${pid}/${name}`) ?? ""
}

/** Sends a signal to a process, if it belongs to the server. */
export function signalPid(data: string, pid: number, name: NodeJS.Signals): void {
  if (isServerIn(pid, realPathOf(data))) sendSignal(pid, name)
}

export function processCount(data: string): number {
  return processesAt(realPathOf(data)).length
}

function processesAt(folder: string): readonly number[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => isServerIn(pid, folder))
}

function isServerIn(pid: number, folder: string): boolean {
  return linkOf(pid, "cwd") === folder && isServer(pid) && readStat(pid)?.alive === true
}

/** Excludes an operator's shell in that directory. After an upgrade the link ends in "(deleted)". */
function isServer(pid: number): boolean {
  return basename(linkOf(pid, "exe").replace(/ \(deleted\)$/, "")) === "postgres"
}

function linkOf(pid: number, name: string): string {
  // The process may have exited, or be a kernel thread.
  return tryOr(() => readlinkSync(`/proc/${pid}/${name}`), "")
}

function realPathOf(data: string): string {
  // If the data directory does not exist yet, no process uses it.
  return tryOr(() => realpathSync(data), data)
}
