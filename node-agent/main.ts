/** Entry point of `quorumbeat COMMAND`. */

import { constants } from "node:os"
import { CommandFailure, complain, exitStatus, print } from "./cli/command.ts"
import { overview } from "./cli/command-line/overview.ts"
import { failureOf, withAdvice } from "./cli/command-line/system-errors.ts"
import { loadCommand } from "./cli/commands.ts"
import { EditFailure } from "./cli/config/text/edit-failure.ts"
import { showProgress } from "./host/kernel/progress.ts"

/** The agent's processes. `quorumbeat agent` starts them; they are not meant to be called by hand. */
const processes: Readonly<Record<string, (parameters: readonly string[]) => Promise<number>>> = {
  realtime: async (parameters) => (await import("./processes/realtime.ts")).realtime(parameters),
  control: async () => (await import("./processes/control.ts")).control(),
  "spare-link": async (parameters) => (await import("./processes/spare-link.ts")).spareLink(parameters),
}

process.exitCode = await main(process.argv.slice(2))

async function main([name, ...parameters]: readonly string[]): Promise<number> {
  const runProcess = new Map(Object.entries(processes)).get(name ?? "")
  if (runProcess === undefined) prepareForUser()
  try {
    if (runProcess !== undefined) return await runProcess(parameters)
    if (name === undefined || name === "--help" || name === "-h" || name === "help") {
      print(await overview())
      return name === undefined ? exitStatus.usage : exitStatus.done
    }
    return await (await loadCommand(name === "--version" ? "version" : name)).run(parameters)
  } catch (cause) {
    // The agent's processes have their own handling of crashes.
    if (runProcess !== undefined && !(cause instanceof CommandFailure)) throw cause
    return report(cause)
  }
}

function prepareForUser(): void {
  showProgress()
  for (const stream of [process.stdout, process.stderr]) stream.on("error", exitOnLostOutput)
  // Errors in callbacks do not pass through `main`.
  process.on("uncaughtException", (cause) => process.exit(report(cause)))
}

/** Exits silently when the output pipe is closed, for example by `| head`, as SIGPIPE would. */
function exitOnLostOutput(cause: NodeJS.ErrnoException): void {
  if (cause.code === "EPIPE") process.exit(128 + constants.signals.SIGPIPE)
  process.exit(complain(exitStatus.failed, withAdvice(`cannot write the output: ${cause.message}`)))
}

/** Prints why a command failed, and returns its exit status. Only a bug has a stack trace. */
function report(cause: unknown): number {
  if (cause instanceof EditFailure) return complain(exitStatus.failed, cause.message)
  const failure = failureOf(cause)
  if (failure !== undefined) return complain(failure.status, withAdvice(failure.message))
  console.error(cause)
  return exitStatus.failed
}
