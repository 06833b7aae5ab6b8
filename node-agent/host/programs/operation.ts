/**
 * One run of a program that starts or stops a resource: without a shell, in its own process group, with a
 * time limit for the whole group.
 *
 * The program survives if the control process is killed, so the next control process must be able to find it:
 *
 * 1. Before the start, `<id>.json` records what is about to run.
 * 2. The child creates `<id>.pid` exclusively, with its own line of /proc/self/stat, and then becomes the
 *    program. A control process that finds 1 without 2 creates `<id>.pid` itself. The child then finds the
 *    file and ends, however long it was delayed. Exactly one of the two succeeds.
 * 3. When the outcome is known, both files are deleted. They stay if processes survive SIGKILL.
 *
 * The child also compares its deadline with /proc/uptime right before it becomes the program. A control
 * process that is paused between the decision and the start therefore does not start a service too late.
 */
import { spawn } from "node:child_process"
import { closeSync, openSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { reasonOf } from "../../../protocol/result.ts"
import { type AdjustedInstant, elapsed, type Millis } from "../../../protocol/units.ts"
import { createPrivateDirectory } from "../files/lease.ts"
import { removeQuietly, replaceFileNow } from "../files/replace.ts"
import { monotonicNow } from "../kernel/clock.ts"
import type { ProgramOutput } from "./output-file.ts"
import { endGroup } from "./processes.ts"

export type Outcome =
  | { readonly kind: "exited"; readonly status: number }
  | { readonly kind: "killed"; readonly signal: string }
  | { readonly kind: "timed-out" }
  | { readonly kind: "cancelled" }
  /** The program was never run. */
  | { readonly kind: "not-begun"; readonly reason: string }
  /** Some of its processes survived SIGKILL and may still act. */
  | { readonly kind: "not-ended" }

export interface OperationRecord {
  readonly id: string
  readonly service: string
  readonly resource: string
  /** `change`: the service runs or does not run, whatever comes of it. */
  readonly action: "start" | "stop" | "change"
  /** Process ids and start times are only meaningful within the same boot. */
  readonly boot: string
}

export interface OperationOptions {
  readonly record: OperationRecord
  readonly directory: string
  readonly program: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  readonly timeLimit: Millis
  /** The program must not begin after this instant. `undefined` if there is no limit. */
  readonly deadline: AdjustedInstant | undefined
  /** A pipe would break programs that outlive this process. */
  readonly output: ProgramOutput
}

export interface Operation {
  readonly outcome: Promise<Outcome>
  /** Ends the whole group; the outcome is then `cancelled`. */
  cancel(): void
}

export const operationsDirectory = (runtimeDirectory: string): string => join(runtimeDirectory, "operations")
export const operationVariable = (id: string): string => `QUORUMBEAT_OPERATION=${id}`
export const recordPath = (directory: string, id: string): string => join(directory, `${id}.json`)
export const pidPath = (directory: string, id: string): string => join(directory, `${id}.pid`)
export const bootId = (): string => readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim()

const revokedStatus = 213
const lateStatus = 214
const unwrittenStatus = 215
/**
 * $1 is the process id file, $2 the deadline in milliseconds of uptime, or 0. Only a stop has no deadline,
 * and it runs even if the file cannot be written.
 */
const wrapper = `
set -C
read -r stat < /proc/self/stat
if true > "$1"; then printf '%s\\n' "$stat" >| "$1"
elif [ -e "$1" ]; then exit ${revokedStatus}
else false
fi || [ "$2" -eq 0 ] || exit ${unwrittenStatus}
read -r up idle < /proc/uptime
[ "$2" -eq 0 ] || [ "\${up%.*}\${up#*.}0" -lt "$2" ] || exit ${lateStatus}
shift 2
exec "$@"`

export function startOperation(options: OperationOptions): Operation {
  const { record, directory, program, environment } = options
  const [name] = program
  if (name === undefined) return finished({ kind: "not-begun", reason: "no program configured" })
  const failure = writeRecord(directory, record)
  if (failure !== undefined && record.action !== "stop")
    return finished({ kind: "not-begun", reason: failure })
  // A stop runs even if the record cannot be written, because a full disk must not keep a service running.
  const command = failure === undefined ? wrapped(options) : program
  const child = spawn(command[0] ?? name, command.slice(1), {
    detached: true,
    stdio: ["ignore", options.output, options.output],
    env: { ...process.env, ...environment, QUORUMBEAT_OPERATION: record.id },
  })
  let cancel = (): void => undefined
  const outcome = new Promise<Outcome>((resolve) => {
    let isOver = false
    const conclude = (result: Outcome, endsGroup: boolean): void => {
      if (isOver) return
      isOver = true
      clearTimeout(timer)
      if (!endsGroup || child.pid === undefined) resolve(result)
      else void endGroup(child.pid).then((isEnded) => resolve(isEnded ? result : { kind: "not-ended" }))
    }
    const timer = setTimeout(() => conclude({ kind: "timed-out" }, true), options.timeLimit)
    cancel = () => conclude({ kind: "cancelled" }, true)
    child.on("error", (cause) => conclude({ kind: "not-begun", reason: cause.message }, false))
    child.on("exit", (status, signal) => {
      const result = outcomeOf(status, signal)
      // After a successful start, the remaining processes are the service. After a failed one, they are
      // ended.
      conclude(result, record.action !== "stop" && failureOf(result) !== undefined)
    })
  }).then((result) => {
    // An operation that did not end keeps its record, and "stopped" is only reported after it has ended (SPEC
    // H6).
    if (result.kind !== "not-ended") forgetOperation(directory, record.id)
    return result
  })
  return { outcome, cancel: () => cancel() }
}

const notBegun = "not begun: "

/** Whether a failure is that the operation never ran. Then the service is not to blame. */
export function hasNotBegun(failure: string): boolean {
  return failure.startsWith(notBegun)
}

/** The reason of a failure for logs and operators. `undefined` if the operation succeeded. */
export function failureOf(outcome: Outcome): string | undefined {
  switch (outcome.kind) {
    case "exited":
      return outcome.status === 0 ? undefined : `exit status ${outcome.status}`
    case "killed":
      return `killed by ${outcome.signal}`
    case "timed-out":
      return "time limit exceeded"
    case "cancelled":
      return "cancelled"
    case "not-begun":
      return `${notBegun}${outcome.reason}`
    case "not-ended":
      return "its processes do not end"
  }
}

export function forgetOperation(directory: string, id: string): void {
  removeQuietly(recordPath(directory, id))
  removeQuietly(pidPath(directory, id))
}

/**
 * Returns `true` if the program has not run and never will. `false` if the child was faster, or if the file
 * cannot be created.
 */
export function revokeOperation(directory: string, id: string): boolean {
  try {
    closeSync(openSync(pidPath(directory, id), "wx", 0o600))
    return true
  } catch {
    return false
  }
}

/** The command line that records its process id, checks its deadline and becomes the program. */
function wrapped({ directory, record, deadline, program }: OperationOptions): readonly string[] {
  const latest = String(uptimeDeadline(deadline))
  return ["/bin/sh", "-c", wrapper, "quorumbeat", pidPath(directory, record.id), latest, ...program]
}

/** Returns the reason if the record cannot be written, otherwise `undefined`. */
function writeRecord(directory: string, record: OperationRecord): string | undefined {
  const path = recordPath(directory, record.id)
  try {
    createPrivateDirectory(directory)
    replaceFileNow(path, JSON.stringify(record), { mode: 0o600, survives: "nothing" })
    return undefined
  } catch (cause) {
    return reasonOf(cause)
  }
}

/**
 * Converts a deadline to /proc/uptime, which counts suspended time and CLOCK_MONOTONIC does not.
 *
 * Subtracts 10 ms for rounding. The uptime is read first, so a pause between the two readings makes the
 * deadline earlier, never later.
 */
export function uptimeDeadline(
  deadline: AdjustedInstant | undefined,
  clocks = { uptime: readUptime, monotonic: monotonicNow },
): number {
  if (deadline === undefined) return 0
  const uptime = clocks.uptime()
  return Math.max(Math.floor(uptime + elapsed(clocks.monotonic(), deadline) - 10), 1)
}

/** In ms, rounded down to ten. */
function readUptime(): number {
  const [uptime = "0"] = readFileSync("/proc/uptime", "utf8").split(" ")
  return Number(uptime) * 1000
}

function outcomeOf(status: number | null, signal: string | null): Outcome {
  if (status === null) return { kind: "killed", signal: signal ?? "a signal" }
  if (status === revokedStatus) return { kind: "not-begun", reason: "revoked" }
  if (status === lateStatus) return { kind: "not-begun", reason: "the right to start has ended" }
  if (status === unwrittenStatus)
    return { kind: "not-begun", reason: "its process id cannot be written to the runtime directory" }
  return { kind: "exited", status }
}

function finished(outcome: Outcome): Operation {
  return { outcome: Promise.resolve(outcome), cancel: () => undefined }
}
