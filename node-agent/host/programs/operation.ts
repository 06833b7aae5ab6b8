/**
 * One run of a program that starts or stops a resource: without a shell, in its own process group, with a
 * time limit for the whole group.
 *
 * The program survives if the control process is killed, so the next control process must be able to find it:
 *
 * 1. Before the start, `<id>.json` records what is about to run.
 * 2. The child creates `<id>.pid` exclusively, with its own line of /proc/self/stat, and then execs the
 *    program. A control process that finds 1 without 2 creates `<id>.pid` itself. The child then finds the
 *    file and exits, however long it was delayed. Exactly one of the two succeeds.
 * 3. When the outcome is known, both files are deleted. They stay if processes survive SIGKILL.
 *
 * The child also compares its deadline with /proc/uptime right before the exec. A control process that is
 * paused between the decision and the start therefore cannot start a service too late. Spawning may take
 * longer than a short lease, so the child itself reads the lease file for a later deadline.
 */

import { spawn } from "node:child_process"
import { closeSync, openSync, readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import { attempt, reasonOf, tryOr } from "../../../protocol/result.ts"
import { type AdjustedInstant, adjustedInstant, elapsed } from "../../../protocol/units.ts"
import { createPrivateDirectory } from "../files/lease.ts"
import { removeQuietly, replaceFileNow } from "../files/replace.ts"
import { monotonicNow } from "../kernel/clock.ts"
import type { BackgroundGroups } from "./background.ts"
import { setCheckLimits } from "./bounds.ts"
import { feed, type Limits, type Outcome, outcomeOf } from "./outcome.ts"
import type { ProgramOutput } from "./output-file.ts"
import { endGroup } from "./processes.ts"

export interface OperationRecord {
  readonly id: string
  readonly service: string
  readonly resource: string
  /** `change`, `point` for a pointer, `check` for a health check: these neither start nor stop a service. */
  readonly action: "start" | "stop" | "change" | "point" | "check"
  /** Process ids and start times are only meaningful within the same boot. */
  readonly boot: string
}

export interface OperationOptions extends Limits {
  readonly record: OperationRecord
  readonly directory: string
  readonly program: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  /** For standard input. */
  readonly input?: string
  /** For programs of another user: inherits only PATH from this process, and runs in `/`. */
  readonly isBare?: boolean
  /** The program must not begin after this instant. `undefined` if there is no limit. */
  readonly deadline: AdjustedInstant | undefined
  /** The lease file that extends the deadline while it has this epoch. */
  readonly lease?: { readonly path: string; readonly epoch: string } | undefined
  readonly output: ProgramOutput
  readonly tracking?: Tracking | undefined
  /** The processes that the program leaves stay, whatever its exit status is. */
  readonly isStatusIgnored?: boolean
  /** Takes the processes that a health check leaves when it exits. */
  readonly background?: BackgroundGroups
}

/** How the processes of a start can be found later (`started-processes.ts`). */
export interface Tracking {
  readonly mark: number
  readonly spawned: (session: number) => void
}

export const operationsDirectory = (runtimeDirectory: string): string => join(runtimeDirectory, "operations")
export const operationVariable = (id: string): string => `QUORUMBEAT_OPERATION=${id}`
export const recordPath = (directory: string, id: string): string => join(directory, `${id}.json`)
export const pidPath = (directory: string, id: string): string => join(directory, `${id}.pid`)

/** A full disk must neither keep a service running nor make a health check fail. */
const runsUnrecorded: readonly OperationRecord["action"][] = ["stop", "check"]

const revokedStatus = 213
const lateStatus = 214
const unwrittenStatus = 215
/** The outcome of a program whose right had expired. Nothing has run, so it may be tried again. */
export const late: Outcome = notBegun("the right to start has expired")
/**
 * $1 is the PID file, $2 the deadline in milliseconds of uptime, or 0, and $3 the action. Only a stop or a
 * check runs if the file cannot be written, because the next control process could not find the program.
 *
 * $4 is the lease file, $5 the epoch, and $6 what converts the file's deadline to uptime. The clock is read
 * after the file. A late child empties the PID file, because a program may exit with the same status.
 *
 * $7 is the mark, if any. The option for its limit is -x in bash and -w in dash.
 */
const wrapper = `
set -C
read -r stat < /proc/self/stat
if true > "$1"; then printf '%s\\n' "$stat" >| "$1"
elif [ -e "$1" ]; then exit ${revokedStatus}
else false
fi || [ "$3" = stop ] || [ "$3" = check ] || exit ${unwrittenStatus}
before() { read -r up idle < /proc/uptime && [ "\${up%.*}\${up#*.}0" -lt "$1" ]; }
renewed() {
  { read -r lease_end && read -r lease_epoch; } 2> /dev/null < "$1" && [ "$lease_epoch" = "$2" ] || return
  case $lease_end in 0* | *[!0-9]*) false ;; ???????*) before $((\${lease_end%??????} + $3)) ;; *) false ;; esac
}
[ "$2" -eq 0 ] || before "$2" || renewed "$4" "$5" "$6" || { true >| "$1"; exit ${lateStatus}; }
[ -z "$7" ] || { ulimit -S -x "$7" || ulimit -S -w "$7"; } 2> /dev/null
case $3 in check | point) ${setCheckLimits} ;; esac
shift 7
exec "$@"`

/** Spawns the program before it returns. A timeout or an abort kills the whole process group. */
export async function runOperation(options: OperationOptions): Promise<Outcome> {
  const { record, directory, program, environment } = options
  const [name] = program
  if (options.signal?.aborted === true) return { kind: "cancelled" }
  if (name === undefined) return notBegun("no program configured")
  const failure = writeRecord(directory, record)
  if (failure !== undefined && !runsUnrecorded.includes(record.action)) return notBegun(failure)
  const inherited = options.isBare === true ? { PATH: process.env.PATH } : process.env
  const command = failure === undefined ? wrapped(options) : program
  const child = spawn(command[0] ?? name, command.slice(1), {
    detached: true,
    stdio: [options.input === undefined ? "ignore" : "pipe", options.output, options.output],
    env: { ...inherited, ...environment, QUORUMBEAT_OPERATION: record.id },
    cwd: options.isBare === true ? "/" : undefined,
  })
  if (child.pid !== undefined) options.tracking?.spawned(child.pid)
  feed(child, options.input)
  const outcome = await outcomeOf(child, options).then(
    (ended) => unwrapped(ended, pidPath(directory, record.id)),
    (cause) => notBegun(reasonOf(cause)),
  )
  // A health check has nothing to clean up, and its next run is waiting.
  const grace = record.action === "check" ? 0 : undefined
  // An operation whose processes survive keeps its record, and "stopped" is only reported once they have
  // exited (SPEC H6).
  if (child.pid !== undefined && endsGroup(options, outcome) && !(await endGroup(child.pid, grace)))
    return { kind: "not-ended" }
  forgetOperation(directory, record.id)
  if (child.pid !== undefined) await options.background?.keep(child.pid)
  return outcome
}

/**
 * After a successful start, the remaining processes are the service. After a failed one, they are killed.
 */
function endsGroup(
  { record: { action }, isStatusIgnored, background }: OperationOptions,
  outcome: Outcome,
): boolean {
  if (background !== undefined && outcome.kind === "exited") return false
  if (action === "check" || outcome.kind === "timed-out" || outcome.kind === "cancelled") return true
  return action !== "stop" && !isStatusIgnored && (outcome.kind !== "exited" || outcome.status !== 0)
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
  return attempt(() => closeSync(openSync(pidPath(directory, id), "wx", 0o600))) === undefined
}

/** The command line that records its PID, checks its deadline and execs the program. */
function wrapped({
  directory,
  record,
  deadline,
  lease,
  program,
  tracking,
}: OperationOptions): readonly string[] {
  const latest = uptimeDeadline(deadline)
  // A suspend after this moment makes the converted deadlines earlier, never later.
  const offset = lease === undefined ? 0 : asUptime(adjustedInstant(0))
  const renewal = [lease?.path ?? "", lease?.epoch ?? "", String(offset)]
  const pidFile = pidPath(directory, record.id)
  return [
    "/bin/sh",
    "-c",
    wrapper,
    "quorumbeat",
    pidFile,
    String(latest),
    record.action,
    ...renewal,
    String(tracking?.mark ?? ""),
    ...program,
  ]
}

/** Returns the reason if the record cannot be written, otherwise `undefined`. */
function writeRecord(directory: string, record: OperationRecord): string | undefined {
  const path = recordPath(directory, record.id)
  return attempt(() => {
    createPrivateDirectory(directory)
    replaceFileNow(path, JSON.stringify(record), { mode: 0o600, survives: "nothing" })
  })
}

/**
 * Converts a deadline to /proc/uptime, which counts suspended time and CLOCK_MONOTONIC does not.
 *
 * Subtracts 10 ms for rounding. The uptime is read first, so a pause between the two readings makes the
 * deadline earlier, never later.
 */
function asUptime(deadline: AdjustedInstant, clocks = machineClocks): number {
  const uptime = clocks.uptime()
  return Math.floor(uptime + elapsed(clocks.monotonic(), deadline) - 10)
}

const machineClocks = { uptime: readUptime, monotonic: monotonicNow }

/** The deadline as the child gets it: 0 stands for none. */
export function uptimeDeadline(deadline: AdjustedInstant | undefined, clocks = machineClocks): number {
  return deadline === undefined ? 0 : Math.max(asUptime(deadline, clocks), 1)
}

/** In ms, rounded down to ten. */
function readUptime(): number {
  const [uptime = "0"] = readFileSync("/proc/uptime", "utf8").split(" ")
  return Number(uptime) * 1000
}

/** Recognizes the exit statuses of the wrapper. */
function unwrapped(outcome: Outcome, pidFile: string): Outcome {
  if (outcome.kind !== "exited") return outcome
  if (outcome.status === revokedStatus) return notBegun("revoked")
  if (outcome.status === lateStatus && isEmpty(pidFile)) return late
  if (outcome.status === unwrittenStatus)
    return notBegun("its process id cannot be written to the runtime directory")
  return outcome
}

function isEmpty(path: string): boolean {
  return tryOr(() => statSync(path).size === 0, false)
}

function notBegun(reason: string): Outcome {
  return { kind: "not-begun", reason }
}
