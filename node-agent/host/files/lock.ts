/**
 * The lock that allows one agent per node: flock(2) on a file in the state directory.
 *
 * The kernel releases the lock when the last process with the descriptor exits, for whatever reason, so no
 * cleanup is needed. (A pid file can be stale, an abstract socket guards a network namespace and not a
 * directory, and a socket file outlives its process.)
 *
 * Node has no flock. The lock belongs to the open file, so util-linux's `flock` command takes it on an
 * inherited descriptor and exits, and the lock stays with this process. The control process inherits the
 * descriptor too, so a new agent waits until the old control process has stopped the services.
 */
import { spawnSync } from "node:child_process"
import {
  closeSync,
  constants,
  ftruncateSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  writeSync,
} from "node:fs"
import { reasonOf } from "../../../protocol/result.ts"

/** Name of the lock file in the state directory of an agent or a witness. */
export const lockFileName = "agent.lock"
/** Exit status of `flock` when another process holds the lock, as opposed to an error. */
const heldStatus = 87

export type LockResult =
  | { readonly kind: "locked"; readonly descriptor: number }
  /** `holder` is the process id that the holder wrote into the file. */
  | { readonly kind: "held"; readonly holder: string }
  | { readonly kind: "failed"; readonly reason: string }

/**
 * Waits at most `seconds` for the lock on the file `path`. Blocks, so use it only in commands or before the
 * loop starts.
 */
export function takeLock(path: string, seconds: number): LockResult {
  let descriptor: number
  try {
    descriptor = openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600)
  } catch (cause) {
    return { kind: "failed", reason: reasonOf(cause) }
  }
  const { status, error, stderr } = spawnSync(
    "flock",
    ["--exclusive", "--timeout", String(seconds), "--conflict-exit-code", String(heldStatus), "3"],
    { stdio: ["ignore", "ignore", "pipe", descriptor], encoding: "utf8" },
  )
  if (status === 0) {
    // Emptying the file first would give its block away, and a full disk might not return it.
    ftruncateSync(descriptor, writeSync(descriptor, `${process.pid}\n`, 0))
    return { kind: "locked", descriptor }
  }
  closeSync(descriptor)
  if (status === heldStatus) return { kind: "held", holder: readFileSync(path, "utf8").trim() }
  const reason = error === undefined ? stderr.trim() || `flock exited with status ${status}` : error.message
  return { kind: "failed", reason: `cannot run flock (util-linux): ${reason}` }
}

/**
 * Whether the process that took the lock still has it. Trying the lock would not tell, because the control
 * process of a dead agent holds it too.
 */
export function isHolderAlive(path: string): boolean {
  try {
    const lock = statSync(path)
    const descriptors = `/proc/${Number(readFileSync(path, "utf8"))}/fd`
    return readdirSync(descriptors).some((name) => {
      const file = statSync(`${descriptors}/${name}`, { throwIfNoEntry: false })
      return file?.dev === lock.dev && file.ino === lock.ino
    })
  } catch {
    // The file or the process is gone, or the process id now belongs to another user.
    return false
  }
}
