/** The program `quorumbeat COMMAND`. */
import { constants } from "node:os"
import { CommandFailure, complain, exitStatus } from "./cli/command.ts"
import { commands } from "./cli/commands.ts"
import { EditFailure } from "./cli/config/text/edit-failure.ts"

/** The agent's processes. `quorumbeat agent` starts them; they are not meant to be called by hand. */
const processes: Readonly<Record<string, (parameters: readonly string[]) => Promise<number>>> = {
  realtime: async (parameters) => (await import("./processes/realtime.ts")).realtime(parameters),
  control: async () => (await import("./processes/control.ts")).control(),
  "spare-link": async (parameters) => (await import("./processes/spare-link.ts")).spareLink(parameters),
}

process.exitCode = await main(process.argv.slice(2))

/**
 * Ends a command silently when its reader has gone, for example with `| head`, as SIGPIPE ends other
 * programs.
 */
function endWithReader(cause: NodeJS.ErrnoException): void {
  if (cause.code !== "EPIPE") throw cause
  process.exit(128 + constants.signals.SIGPIPE)
}

async function main([name, ...parameters]: readonly string[]): Promise<number> {
  if (processes[name ?? ""] === undefined) process.stdout.on("error", endWithReader)
  if (name === undefined || name === "--help" || name === "-h" || name === "help") {
    process.stdout.write(await overview())
    return name === undefined ? exitStatus.usage : exitStatus.done
  }
  const command = await commands[name === "--version" ? "version" : name]?.()
  try {
    if (command === undefined) return await runProcess(name, parameters)
    if (asksForHelp(parameters)) {
      process.stdout.write(`${command.help}\n`)
      return exitStatus.done
    }
    return await command.run(parameters)
  } catch (cause) {
    if (cause instanceof EditFailure) return complain(exitStatus.failed, cause.message)
    if (!(cause instanceof CommandFailure)) throw cause
    return complain(cause.status, cause.message)
  }
}

/** Options after `--` belong to another program. */
function asksForHelp(parameters: readonly string[]): boolean {
  const end = parameters.indexOf("--")
  const own = end === -1 ? parameters : parameters.slice(0, end)
  return own.includes("--help") || own.includes("-h")
}

async function runProcess(name: string, parameters: readonly string[]): Promise<number> {
  const run = processes[name]
  if (run === undefined)
    throw new CommandFailure(
      exitStatus.usage,
      `there is no command \`${name}\`; run \`quorumbeat --help\` for the list`,
    )
  return run(parameters)
}

async function overview(): Promise<string> {
  const width = Math.max(...Object.keys(commands).map((name) => name.length))
  const lines = await Promise.all(
    Object.entries(commands).map(
      async ([name, load]) => `  ${name.padEnd(width)}  ${(await load()).summary}`,
    ),
  )
  return `Usage: quorumbeat COMMAND [options]\n\n${lines.join("\n")}\n\nRun \`quorumbeat COMMAND --help\` for more about a command.\n`
}
