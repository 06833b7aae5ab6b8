/** Runs a command for a user: shows progress, and turns a failure into a message and an exit status. */

import { constants } from "node:os"
import { withoutSecretsOf } from "../../../protocol/secrets.ts"
import { showProgress } from "../../host/kernel/waiting/progress.ts"
import { complain, exitStatus } from "../../host/output.ts"
import { EditFailure } from "../config/text/edit-failure.ts"
import { failureOf, withAdvice } from "./system-errors.ts"

/** Resolves with the exit status, also if `work` fails. */
export async function runForUser(work: () => Promise<number>): Promise<number> {
  showProgress()
  for (const stream of [process.stdout, process.stderr]) stream.on("error", exitOnLostOutput)
  // Errors in callbacks do not reject `work`.
  process.on("uncaughtException", (cause) => process.exit(report(cause)))
  try {
    return await work()
  } catch (cause) {
    return report(cause)
  }
}

/** Exits silently when the output pipe is closed, for example by `| head`, as SIGPIPE would. */
function exitOnLostOutput(cause: NodeJS.ErrnoException): void {
  if (cause.code === "EPIPE") process.exit(128 + constants.signals.SIGPIPE)
  process.exit(complain(exitStatus.failed, withAdvice(`cannot write the output: ${cause.message}`)))
}

/** Prints why a command failed, and returns its exit status. Only a bug has a stack trace. */
export function report(cause: unknown): number {
  if (cause instanceof EditFailure) return complain(exitStatus.failed, cause.message)
  const failure = failureOf(cause)
  if (failure !== undefined)
    return complain(failure.status, withoutSecretsOf(process.argv, withAdvice(failure.message)))
  console.error(cause)
  return exitStatus.failed
}
