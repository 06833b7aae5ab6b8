/** Entry point of `quorumbeat COMMAND`. */

import { constants } from "node:os"
import { CommandFailure, complain, exitStatus, print } from "./cli/command.ts"
import { loadCommand, loadCommands } from "./cli/commands.ts"
import { EditFailure } from "./cli/config/text/edit-failure.ts"
import { definitions } from "./cli/table.ts"

/** The agent's processes. `quorumbeat agent` starts them; they are not meant to be called by hand. */
const processes: Readonly<Record<string, (parameters: readonly string[]) => Promise<number>>> = {
  realtime: async (parameters) => (await import("./processes/realtime.ts")).realtime(parameters),
  control: async () => (await import("./processes/control.ts")).control(),
  "spare-link": async (parameters) => (await import("./processes/spare-link.ts")).spareLink(parameters),
}

process.exitCode = await main(process.argv.slice(2))

/** Exits silently when the output pipe is closed, for example by `| head`, as SIGPIPE would. */
function exitOnBrokenPipe(cause: NodeJS.ErrnoException): void {
  if (cause.code !== "EPIPE") throw cause
  process.exit(128 + constants.signals.SIGPIPE)
}

async function main([name, ...parameters]: readonly string[]): Promise<number> {
  const runProcess = new Map(Object.entries(processes)).get(name ?? "")
  if (runProcess === undefined) process.stdout.on("error", exitOnBrokenPipe)
  if (name === undefined || name === "--help" || name === "-h" || name === "help") {
    print(await overview())
    return name === undefined ? exitStatus.usage : exitStatus.done
  }
  try {
    if (runProcess !== undefined) return await runProcess(parameters)
    return await (await loadCommand(name === "--version" ? "version" : name)).run(parameters)
  } catch (cause) {
    if (cause instanceof EditFailure) return complain(exitStatus.failed, cause.message)
    if (!(cause instanceof CommandFailure)) throw cause
    return complain(cause.status, cause.message)
  }
}

async function overview(): Promise<string> {
  const rows = (await loadCommands()).map(([name, { description }]) => [name, description.summary] as const)
  return `Usage: quorumbeat COMMAND [options]\n\n${definitions(rows)}\n\nRun \`quorumbeat COMMAND --help\` for more about a command.`
}
