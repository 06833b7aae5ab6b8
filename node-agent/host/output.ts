/** Output, failures and exit statuses shared by all commands and processes. */
import { printable, printableJson } from "../../protocol/printable.ts"
import { caught, type Result } from "../../protocol/result.ts"

/** Exit statuses of all commands except `status`, which has its own. */
export const exitStatus = {
  done: 0,
  /** The command failed. The message says what to do. */
  failed: 1,
  /** Invalid options or configuration. */
  usage: 2,
  /** The local agent is unreachable. */
  unreachable: 3,
} as const

/** Printed as one line that says what is wrong, where, and what to do. */
export class CommandFailure extends Error {
  override readonly name = "CommandFailure"
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** For `catch`. Anything but a failure of the command is a bug, and is thrown again. */
export function expectedFailure(cause: unknown): CommandFailure {
  if (cause instanceof CommandFailure) return cause
  throw cause
}

/** For `catch`, where the command goes on without the result. */
export function ignoreFailure(cause: unknown): undefined {
  expectedFailure(cause)
}

/** The failure with a further line that says what to do. A bug stays as it is. */
export function withNextStep(cause: unknown, advice: string): unknown {
  return cause instanceof CommandFailure
    ? new CommandFailure(cause.status, `${cause.message}\n${advice}`)
    : cause
}

/** Prints an error and returns the exit status. */
export function complain(status: number, message: string): number {
  process.stderr.write(`quorumbeat: ${printable(message)}\n`)
  return status
}

const warnings: string[] = []

/** The warnings that were printed since the last call. */
export function takeWarnings(): readonly string[] {
  return warnings.splice(0)
}

/** Prints a warning about input that is accepted but should be corrected. */
export function warn(message: string): void {
  warnings.push(`warning: ${message}`)
  process.stderr.write(`quorumbeat: warning: ${printable(message)}\n`)
}

/** For a long wait that a script's log should show too. `withHeadlines` does not delay it. */
export function printProgress(line: string): void {
  process.stderr.write(`${printable(line)}\n`)
}

export function failure(message: string): CommandFailure {
  return new CommandFailure(exitStatus.failed, message)
}

export function usageFailure(message: string): CommandFailure {
  return new CommandFailure(exitStatus.usage, message)
}

/** The value, or a failure of the command with the error as its message, after `subject` if there is one. */
export function succeeded<T>(result: Result<T, string>, subject?: string, fail = failure): T {
  if (result.kind === "ok") return result.value
  throw fail(subject === undefined ? result.error : `${subject}: ${result.error}`)
}

/** Like `succeeded`, for input: an error has the exit status for invalid options or configuration. */
export function valid<T>(result: Result<T, string>, subject?: string): T {
  return succeeded(result, subject, usageFailure)
}

/** Runs `work`, which must not wait. What it throws fails the command, with the reason after `subject`. */
export function orFail<T>(subject: string, work: () => T, fail = failure): T {
  return succeeded(caught(subject, work), undefined, fail)
}

let isTextOnStderr = false

/** Where text for people goes, including prompts. */
export function textOutput(): NodeJS.WriteStream {
  return isTextOnStderr ? process.stderr : process.stdout
}

/** Keeps standard output free for a JSON document while `work` runs. */
export async function withTextOnStderr<T>(work: () => T | Promise<T>): Promise<T> {
  isTextOnStderr = true
  try {
    return await work()
  } finally {
    isTextOnStderr = false
  }
}

/** A warning is printed with a label, and is also listed in the command's JSON document. */
export type Line = string | { readonly warning: string }

export function lineText(line: Line): string {
  return typeof line === "string" ? line : `warning: ${line.warning}`
}

let heldLines: Line[] | undefined

export function print(line: Line): void {
  if (heldLines !== undefined) heldLines.push(line)
  else {
    if (typeof line !== "string") warnings.push(lineText(line))
    textOutput().write(`${printable(lineText(line))}\n`)
  }
}

/** Prints the lines of `work` when it ends, after the headlines for its result. It must ask no questions. */
export async function withHeadlines<T>(
  work: () => Promise<T>,
  headlines: (result: T) => readonly Line[],
): Promise<T> {
  const lines: Line[] = []
  heldLines = lines
  try {
    const result = await work()
    lines.unshift(...headlines(result))
    return result
  } finally {
    heldLines = undefined
    for (const line of lines) print(line)
  }
}

export function printJson(value: unknown, indent?: number): void {
  process.stdout.write(`${printableJson(value, indent)}\n`)
}
