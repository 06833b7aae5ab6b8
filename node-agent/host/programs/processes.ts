/**
 * Finds and kills processes through /proc. A PID is only unique together with the start time. Zombies are
 * treated as dead, because in a container they may never be reaped.
 */

import { readdirSync, readFileSync } from "node:fs"
import { tryOr } from "../../../protocol/result.ts"
import { readOptional } from "../kernel/optional-files.ts"
import { pollUntil } from "../kernel/waiting/poll.ts"

export interface ProcessStat {
  readonly pid: number
  /** The command name, without its directory. */
  readonly name: string
  readonly parent: number
  readonly group: number
  readonly session: number
  /** In clock ticks since boot. */
  readonly startTime: string
  readonly alive: boolean
}

/** Time in ms between SIGTERM and SIGKILL. */
export const terminationGrace = 2_000
/**
 * Time in ms after SIGKILL. A process that survives it waits in the kernel, for example for a broken disk,
 * and may still act later.
 */
export const killTimeout = 5_000
const pollInterval = 20

/** Reads a line of /proc/<pid>/stat. The process name in it may contain spaces and brackets. */
export function parseStat(line: string): ProcessStat | undefined {
  const opening = line.indexOf(" (")
  const closing = line.lastIndexOf(") ")
  if (opening < 0 || closing < 0) return undefined
  const fields = line.slice(closing + 2).split(" ")
  const [state, parent, group, session] = fields
  const startTime = fields[19]
  if (state === undefined || group === undefined || startTime === undefined) return undefined
  return {
    pid: Number(line.slice(0, opening)),
    name: line.slice(opening + 2, closing),
    parent: Number(parent),
    group: Number(group),
    session: Number(session),
    startTime,
    alive: state !== "Z" && state !== "X",
  }
}

/** Returns `undefined` if there is no such process. */
export function readStat(pid: number): ProcessStat | undefined {
  // The process may have exited.
  return tryOr(() => parseStat(readFileSync(`/proc/${pid}/stat`, "utf8")), undefined)
}

/** For the control process: the id of the real-time process, which started its shell (SPEC H2.3). */
export function realtimePid(): number {
  return readStat(process.ppid)?.parent ?? process.ppid
}

/** The running processes of a group. */
export function groupMembers(group: number): readonly ProcessStat[] {
  return runningProcesses().filter((process) => process.group === group)
}

/** `name` has 15 characters at most, because the kernel keeps no more. */
export function isProgramRunning(name: string): boolean {
  return runningProcesses().some((process) => process.name === name)
}

export function runningProcesses(): readonly ProcessStat[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => readStat(Number(name)) ?? [])
    .filter((process) => process.alive)
}

/** The process's initial environment, as `name=value` entries. `undefined` if it cannot be read. */
export function environmentOf(pid: number): readonly string[] | undefined {
  return readOptional(`/proc/${pid}/environ`)?.split("\0").slice(0, -1)
}

/**
 * Sends SIGTERM and later SIGKILL to the group until no process is left. Returns `false` if some processes
 * survive.
 */
export async function endGroup(group: number, grace = terminationGrace): Promise<boolean> {
  sendSignal(-group, "SIGTERM")
  if (await isGroupEmpty(group, grace)) return true
  sendSignal(-group, "SIGKILL")
  return isGroupEmpty(group, killTimeout)
}

/** A negative target is a group. Returns `false` if no such process exists. */
export function sendSignal(target: number, signal: NodeJS.Signals | 0): boolean {
  return tryOr(() => process.kill(target, signal), false)
}

async function isGroupEmpty(group: number, timeout: number): Promise<boolean> {
  return pollUntil(() => groupMembers(group).length === 0, Boolean, timeout, pollInterval)
}
