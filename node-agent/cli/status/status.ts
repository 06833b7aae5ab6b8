/** `quorumbeat status`: one screen about this node and its view of the cluster. */

import { setTimeout as sleep } from "node:timers/promises"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { withOneLineTexts } from "../../../protocol/printable.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { CommandFailure, exitStatus, ignoreFailure, print, printJson } from "../../host/output.ts"
import { judge, verdictStatus } from "../../status/verdict/verdict.ts"
import { agentOption, fetchConfiguration, fetchStatus } from "../agent-client.ts"
import { printColoured } from "../colour.ts"
import { command } from "../command-line/parse.ts"
import { askService, serviceOption, serviceSocketHere, showVerdict } from "../qnetd/status.ts"
import { formatDetails } from "./screen.ts"
import { formatSummary } from "./summary.ts"

const watchInterval = 1_000
const clearScreen = "\x1b[H\x1b[2J"

export const status = command("status", {
  summary: "show this node, its quorum, peers and services",
  about: `Shows whether all services are running as they should, what is wrong and how to fix it, and whether the cluster would
  survive the next failure. Then lists the services with their addresses and resources, the nodes and the witness.
  \`quorumbeat explain TERM\` explains each term. A terminal gets colours, unless NO_COLOR is set.
  On a Corosync node it shows quorum and the third vote.`,
  options: {
    all: {
      about:
        "also show the forecast for each failure, fencing, links, leases, kernel facilities and recent events",
    },
    watch: { about: "refresh every second until interrupted" },
    ...agentOption,
    ...serviceOption,
  },
  json: "lines",
  examples: ["status --watch", "status --all"],
  exitStatus: `0 healthy; 1 degraded: a service is not running, something is wrong, or a failure that the configuration
  should cover would stop a service; 2 no rights: services may not run here; 3 the agent is unreachable, or its real-time
  process hangs; on a Corosync node, quorumbeat-qnetd or corosync-qdevice is not running.`,
  async run({ values, show, isJson }) {
    const socket = serviceSocketHere(values)
    /** Resolves with a function that prints the answer and returns the exit status. */
    const ask = async (): Promise<() => number> => {
      if (socket !== undefined) {
        const clusters = await askService(socket)
        return () => showVerdict(clusters, show)
      }
      const answer = await fetchStatus(values["runtime-dir"])
      const config = isJson ? undefined : await configurationAt(values["runtime-dir"])
      return () => {
        const verdict = judge(answer)
        const format = values.all ? formatDetails : formatSummary
        if (isJson) printJson({ ...answer, verdict })
        else printColoured(() => format(withOneLineTexts(answer), config, wallNow()))
        return verdictStatus[verdict.kind]
      }
    }
    while (values.watch) {
      const showAnswer = await ask().catch(unreachable)
      if (!isJson) process.stdout.write(clearScreen)
      if (showAnswer instanceof CommandFailure) print(showAnswer.message)
      else showAnswer()
      await sleep(watchInterval)
    }
    return (await ask())()
  },
})

/** Without the configuration, the status is still shown, and says that the resources are unknown. */
async function configurationAt(runtimeDirectory: string): Promise<ClusterConfig | undefined> {
  return await fetchConfiguration(runtimeDirectory).then(withOneLineTexts, ignoreFailure)
}

/** An unreachable agent may come back, so `--watch` continues. */
function unreachable(cause: unknown): CommandFailure {
  if (cause instanceof CommandFailure && cause.status === exitStatus.unreachable) return cause
  throw cause
}
