/**
 * Starts the control process: this program with the hidden command `control`. It inherits standard error for
 * the log, the socket pair as descriptor 3 and the agent's lock as descriptor 4.
 */
import { spawn } from "node:child_process"
import { Duplex } from "node:stream"
import type { RealtimeReport } from "../host/kernel/realtime.ts"
import type { ControlProcess } from "./link.ts"
import { Urgency } from "./urgency.ts"

export interface SpawnedControl extends ControlProcess {
  /** `undefined` if the process could not be started. */
  readonly pid: number | undefined
}

const controlSubcommand = "control"
export const controlDescriptor = 3

/**
 * For a process that is idle most of the time. By default its memory would grow for hours: V8 rarely collects
 * old objects, and each compiler thread keeps the memory of its largest job. Only the last compiler tier is
 * off, because WAL checksums and the status are far slower without the one below it.
 */
export const lowMemoryFlags = ["--optimize-for-size", "--no-opt", "--v8-pool-size=1"]

const controlFlags = [...lowMemoryFlags, "--disable-warning=ExperimentalWarning"]

/** For a process with SCHED_FIFO, which would starve V8's collector threads and then wait for them. */
export const fifoFlags = ["--single-threaded-gc"]

/**
 * For the profile `fast`. V8 compiles all functions at the start and keeps them, because a takeover runs many
 * for the first time. This costs memory.
 */
export const eagerFlags = ["--no-lazy", "--no-flush-bytecode"]

export function spawnControl(
  program: readonly string[],
  lockDescriptor: number,
  { setUrgent }: Pick<RealtimeReport, "setUrgent"> = {},
): SpawnedControl {
  const [executable = process.execPath, ...parameters] = program
  const inherited = eagerFlags.filter((flag) => process.execArgv.includes(flag))
  const child = spawn(executable, [...inherited, ...parameters, controlSubcommand], {
    stdio: ["ignore", "ignore", "inherit", "pipe", lockDescriptor],
  })
  const socket = child.stdio[controlDescriptor]
  let reason = ""
  const urgency = new Urgency((isUrgent) => child.pid !== undefined && setUrgent?.(child.pid, isUrgent))
  const control: SpawnedControl = {
    pid: child.pid,
    get backlog() {
      return socket instanceof Duplex ? socket.writableLength : 0
    },
    write: (line) => {
      if (socket instanceof Duplex && socket.writable) socket.write(line)
    },
    hurry: () => urgency.request(),
    end: () => {
      if (socket instanceof Duplex) socket.end()
    },
    kill: () => {
      child.kill("SIGKILL")
    },
    received: () => undefined,
    ended: () => undefined,
  }
  const isGone = once(() => control.ended(reason))
  child.on("error", (cause) => {
    // The process could not be started or signalled. Without a process id there will be no exit event.
    reason = cause.message
    if (child.pid === undefined) isGone()
  })
  child.on("exit", (status, signal) => {
    reason = signal === null ? `exit status ${status}` : `signal ${signal}`
    urgency.close()
    socket?.destroy()
    isGone()
  })
  if (socket instanceof Duplex) {
    socket.on("data", (chunk: Buffer) => control.received(chunk))
    // The process has closed its socket without exiting, so it can no longer be used.
    socket.on("close", () => child.kill("SIGKILL"))
    socket.on("error", () => child.kill("SIGKILL"))
  }
  return control
}

/** The command line that starts this program again: executable, flags and script. */
export function ownProgram(moreFlags: readonly string[] = []): readonly string[] {
  const [, script] = process.argv
  return [process.execPath, ...controlFlags, ...moreFlags, ...(script === undefined ? [] : [script])]
}

function once(work: () => void): () => void {
  let done = false
  return () => {
    if (done) return
    done = true
    work()
  }
}
