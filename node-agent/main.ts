/** Entry point of `quorumbeat COMMAND`. It has all commands, also those with a bundle of their own. */

import { overview } from "./cli/command-line/overview.ts"
import { report, runForUser } from "./cli/command-line/run.ts"
import { loadCommand } from "./cli/commands.ts"
import { exitStatus, expectedFailure, print } from "./host/output.ts"

/** The agent's processes. The agent, its supervisor or `doctor` starts them, so the help omits them. */
const processes: Readonly<Record<string, (parameters: readonly string[]) => Promise<number>>> = {
  realtime: async (parameters) => (await import("./processes/realtime.ts")).realtime(parameters),
  control: async () => (await import("./processes/control.ts")).control(),
  "after-stop": async (parameters) => (await import("./processes/after-stop.ts")).afterStop(parameters),
  "gate-watcher": async (parameters) => (await import("./processes/gate-watcher.ts")).gateWatcher(parameters),
  "gate-test": async () => (await import("./processes/gate-test.ts")).gateTest(),
  "start-check": async (parameters) => (await import("./cli/agent.ts")).startCheck.run(parameters),
  "spare-link": async (parameters) => (await import("./processes/spare-link.ts")).spareLink(parameters),
}

process.exitCode = await main(process.argv.slice(2))

async function main([name, ...parameters]: readonly string[]): Promise<number> {
  const runProcess = new Map(Object.entries(processes)).get(name ?? "")
  if (runProcess === undefined) return runForUser(() => runCommand(name, parameters))
  try {
    return await runProcess(parameters)
  } catch (cause) {
    // The agent's processes have their own handling of crashes.
    return report(expectedFailure(cause))
  }
}

async function runCommand(name: string | undefined, parameters: readonly string[]): Promise<number> {
  if (name === undefined || name === "--help" || name === "-h" || name === "help") {
    print(await overview())
    return name === undefined ? exitStatus.usage : exitStatus.done
  }
  return (await loadCommand(name === "--version" ? "version" : name)).run(parameters)
}
