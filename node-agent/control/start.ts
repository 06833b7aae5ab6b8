/**
 * Starts the control process: this program with the hidden command `control`. It inherits standard error for
 * the log, the socket pair as descriptor 3 and the agent's lock as descriptor 4.
 */
import { Duplex } from "node:stream"
import { tryOr } from "../../protocol/result.ts"
import type { RealtimeReport } from "../host/kernel/realtime.ts"
import { signalOfStatus, spawnBelowShell } from "../host/kernel/shell-parent.ts"
import type { ControlProcess } from "./link.ts"
import { Urgency } from "./urgency.ts"

export interface SpawnedControl extends ControlProcess {
  /** The id of the shell that is its parent. `undefined` if that could not be started. */
  readonly shellPid: number | undefined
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
  const command = [executable, ...inherited, ...parameters, controlSubcommand]
  const shell = spawnBelowShell("quorumbeat-control", command, lockDescriptor)
  const socket = shell.stdio?.[controlDescriptor]
  /** Unknown until the shell has printed it, and forgotten once the shell has reaped the process. */
  let pid: number | undefined
  let isReaped = false
  let isCondemned = false
  let reason = ""
  const urgency = new Urgency((isUrgent) => pid !== undefined && setUrgent?.(pid, isUrgent))
  const control: SpawnedControl = {
    shellPid: shell.pid,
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
      isCondemned = true
      // The process may have just exited.
      tryOr(() => pid !== undefined && process.kill(pid, "SIGKILL"), false)
      // A stopped shell would never reap it.
      shell.kill("SIGCONT")
    },
    received: () => undefined,
    ended: () => undefined,
  }
  shell.stdout?.on("data", (line: Buffer) => {
    if (isReaped) return
    pid = Number(line) || undefined
    if (isCondemned) control.kill()
  })
  // The shell has ended without printing the id. A closed socket is then the only way to end the process.
  shell.stdout?.on("end", () => pid === undefined && socket?.destroy())
  shell.on("error", (cause) => {
    reason = cause.message
  })
  shell.on("exit", (status, ownSignal) => {
    const signal = ownSignal ?? signalOfStatus(status)
    reason = signal === undefined ? `exit status ${status}` : `signal ${signal}`
    // Only the shell was killed. The socket stays open until the process has followed it, because a closed
    // socket would make the process stop its services (SPEC H3).
    if (ownSignal !== null) return control.kill()
    isReaped = true
    pid = undefined
    socket?.destroy()
  })
  // The shell has exited or could not be started, and the socket is closed.
  shell.on("close", () => {
    pid = undefined
    urgency.close()
    control.ended(reason)
  })
  if (socket instanceof Duplex) {
    socket.on("data", (chunk: Buffer) => control.received(chunk))
    // The process has closed its socket without exiting, so it can no longer be used.
    socket.on("close", control.kill)
    socket.on("error", control.kill)
  }
  return control
}

/** The command line that starts this program again: executable, flags and script. */
export function ownProgram(moreFlags: readonly string[] = []): readonly string[] {
  const [, script] = process.argv
  return [process.execPath, ...controlFlags, ...moreFlags, ...(script === undefined ? [] : [script])]
}
