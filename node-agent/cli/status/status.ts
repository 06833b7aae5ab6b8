/** `quorumbeat status`: one screen about this node and its view of the cluster. */
import { setTimeout as sleep } from "node:timers/promises"
import { withOneLineTexts } from "../../../protocol/printable.ts"
import type { StatusAnswer } from "../../host/control/api/local-api.ts"
import { agentOption, fetchStatus } from "../agent-client.ts"
import {
  type Command,
  CommandFailure,
  exitStatus,
  type Options,
  parseOptions,
  print,
  printJson,
} from "../command.ts"
import { optionTable } from "../help.ts"
import { formatStatus } from "./screen.ts"
import { judge, verdictStatus } from "./verdict.ts"

const options = {
  json: { type: "boolean", default: false, about: "print the status as one JSON object" },
  all: {
    type: "boolean",
    default: false,
    about: "also show what the agent has of the kernel: clock, scheduling, sockets, gate, watchdog",
  },
  watch: { type: "boolean", default: false, about: "print it again every second until interrupted" },
  ...agentOption,
} as const satisfies Options

const help = `Usage: quorumbeat status [--all] [--json] [--watch] [--runtime-dir DIR]

Says whether everything runs that should run, what is wrong and how to repair it, and whether the next failure would be
survived. Then shows services, nodes, links, sites, quorum and tickets as this node sees them.

${optionTable(options)}

Example: quorumbeat status --watch

Exit status: 0 healthy; 1 degraded: a service does not run, something is wrong, or the next failure would stop a service
although the configuration provides for it; 2 no rights: services may not run here; 3 no agent answers, or its real-time
process hangs.`

const watchInterval = 1_000
const clearScreen = "\x1b[H\x1b[2J"

export const status: Command = {
  summary: "show this node, its rights, peers and services",
  help,
  options,
  async run(parameters) {
    const { values } = parseOptions(parameters, options)
    while (values.watch) {
      await showAgain(values["runtime-dir"], values)
      await sleep(watchInterval)
    }
    const answer = await fetchStatus(values["runtime-dir"])
    show(answer, values)
    return verdictStatus[judge(answer).kind]
  },
}

/** In place of what is on the screen. An agent that does not answer may do so later. */
async function showAgain(runtimeDirectory: string, form: Form): Promise<void> {
  const answer = await fetchStatus(runtimeDirectory).catch((cause: unknown) => {
    if (cause instanceof CommandFailure && cause.status === exitStatus.unreachable) return cause
    throw cause
  })
  if (!form.json) process.stdout.write(clearScreen)
  if (answer instanceof CommandFailure) print(answer.message)
  else show(answer, form)
}

interface Form {
  readonly json: boolean
  readonly all: boolean
}

function show(answer: StatusAnswer, { json, all }: Form): void {
  if (json) printJson({ ...answer, verdict: judge(answer) })
  else print(formatStatus(withOneLineTexts(answer), all ? "all" : "summary"))
}
