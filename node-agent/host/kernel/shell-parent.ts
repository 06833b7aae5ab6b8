/**
 * Starts a process of the agent below a shell at normal priority (SPEC H2.3). While Linux reaps a process, it
 * busy-waits for the last thread to finish exiting. The real-time process would preempt that thread, and so
 * hold up the ring. The shell has only one thread, and can be reaped safely.
 */

import { type ChildProcess, spawn } from "node:child_process"
import { constants } from "node:os"

/**
 * The shell prints the id of the process, and exits with its status. Like the process, it outlasts the
 * signals that stop the agent. It closes its copies of the descriptors, and its messages stay out of the log.
 */
const script = `trap '' HUP INT TERM; "$@" >/dev/null & echo $!; exec 2>/dev/null 3>&- 4>&-; wait $!`

/** The shell drops variables with names such as `my.site`, so they travel as JSON in this one. */
const carrier = "QUORUMBEAT_INHERITED"

/** The process inherits standard error, a socket as descriptor 3, and `lock` as descriptor 4. */
export function spawnBelowShell(name: string, command: readonly string[], lock?: number): ChildProcess {
  const dropped = Object.entries(process.env).filter(([variable]) => !/^[a-z_]\w*$/i.test(variable))
  return spawn("/bin/sh", ["-c", script, name, ...command], {
    env: { ...process.env, [carrier]: JSON.stringify(Object.fromEntries(dropped)) },
    stdio: ["ignore", "pipe", "inherit", "pipe", lock ?? "ignore"],
  })
}

/** Gives a process below the shell the variables that the shell has dropped. */
export function restoreEnvironment(): void {
  Object.assign(process.env, JSON.parse(process.env[carrier] ?? "{}"))
  delete process.env[carrier]
}

/** The signal that ended the process, which the shell reports as 128 plus its number. */
export function signalOfStatus(status: number | null): string | undefined {
  return Object.entries(constants.signals).find(([, number]) => 128 + number === status)?.[0]
}
