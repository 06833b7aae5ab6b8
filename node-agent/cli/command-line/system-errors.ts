/** Turns the errors that any command can get from the system into messages that say what to do. */
import { accessSync, constants, existsSync } from "node:fs"
import { dirname, resolve } from "node:path"
import { codeOf } from "../../../protocol/result.ts"
import { CommandFailure, failure } from "../../host/output.ts"

export const needsRoot = "this command needs root: run it with sudo"

/** Node's form, for example `EACCES: permission denied, open '/etc/x'`. */
const systemError =
  /(?:listen |bind )?\b(EACCES|EPERM|EROFS|ENOSPC|EDQUOT): ([a-z -]+[a-z])(?:, \w+(?: '([^']*)')?(?: -> '[^']*')?)?/g

function adviceFor(code: string): string {
  if (code === "EROFS") return "mount the file system read-write, or choose another path"
  if (code === "ENOSPC" || code === "EDQUOT") return "free some space and repeat the command"
  return process.getuid?.() === 0
    ? "even root is refused, so check the file's attributes, the mount options, and SELinux or AppArmor"
    : needsRoot
}

/** Replaces the error codes in a message by words, and adds advice. */
export function withAdvice(message: string): string {
  const advice = new Set<string>()
  const text = message.replace(systemError, (_all, code: string, words: string, path = "", at: number) => {
    advice.add(adviceFor(code))
    return path === "" || message.slice(0, at).includes(path) ? words : `${path}: ${words}`
  })
  return [text, ...advice].join("; ")
}

/** The failure to report for a thrown value. Undefined for a bug, whose stack trace is needed. */
export function failureOf(cause: unknown): CommandFailure | undefined {
  if (cause instanceof CommandFailure) return cause
  if (!(cause instanceof Error)) return undefined
  // A wait that a signal has ended carries the failure of `uninterrupted`.
  if (cause.name === "AbortError" && cause.cause instanceof CommandFailure) return cause.cause
  return "syscall" in cause ? failure(cause.message) : undefined
}

/** Whether the path is closed to this user, but would be open to root. */
export function isDenied(path: string, mode: number): boolean {
  try {
    accessSync(path, mode)
    return false
  } catch (cause) {
    return codeOf(cause) === "EACCES"
  }
}

/**
 * Fails unless this user may write to the directories, or create them. A command calls this before it asks or
 * changes anything. It tests access and not the user id, because any user may work with paths of their own.
 */
export function requireWritable(...directories: readonly string[]): void {
  for (const directory of directories) {
    let existing = resolve(directory)
    while (!existsSync(existing)) existing = dirname(existing)
    if (isDenied(existing, constants.W_OK)) throw failure(`${existing}: permission denied; ${needsRoot}`)
  }
}
