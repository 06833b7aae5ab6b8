/** `quorumbeat history`: what happened in the cluster, in sentences. */

import { oneLine } from "../../../protocol/printable.ts"
import { agentOption, fetchConfiguration } from "../agent-client.ts"
import { exitStatus, print } from "../command.ts"
import { command } from "../command-line/parse.ts"
import { readPastTime, timeText } from "../time.ts"
import { authorityOption } from "../witness-authority.ts"
import { findWitness } from "../witness-client.ts"
import { gatherHistory } from "./gather.ts"
import { mergeHistories } from "./merge.ts"

export const history = command("history", {
  summary: "say what happened in the cluster",
  about: `Says what happened in the cluster, in the order in which it happened. Asks the agents of all nodes through the ring. Each
keeps what it saw for weeks. Names in brackets say who saw it.`,
  options: {
    since: {
      value: "TIME",
      default: "24h",
      about: "begin so long ago (30m, 12h, 7d) or at a time (2026-12-01T08:00:00Z)",
    },
    service: { value: "NAME", about: "only what is about this service, and new memberships" },
    "credential-file": {
      value: "FILE",
      about: "also ask the witness, with the operator's credential or one of this cluster",
    },
    ...authorityOption,
    ...agentOption,
  },
  json: "lines",
  examples: ["history --since 2h --service web"],
  exitStatus:
    "0 done; 2 wrong use; 3 no agent answers. Nodes that do not answer are named on standard error.",
  async run({ values, show, isJson }) {
    const { "runtime-dir": runtimeDirectory, "credential-file": file } = values
    const since = readPastTime("--since", values.since)
    const witness =
      file === undefined
        ? undefined
        : findWitness(await fetchConfiguration(runtimeDirectory), { ...values, "credential-file": file })
    const { sources, gaps } = await gatherHistory(runtimeDirectory, since, witness)
    const { service } = values
    const all = mergeHistories(sources, service)
    const told = all.some(({ subject }) => service === undefined || subject === service) ? all : []
    if (told.length === 0 && !isJson)
      print(`nothing happened${service === undefined ? "" : ` to ${service}`} since ${timeText(since)}`)
    for (const each of told)
      show(each, () => `${timeText(each.at_ms)}  ${oneLine(each.text)}  [${each.by.join(" ")}]`)
    for (const gap of gaps) process.stderr.write(`not complete: ${oneLine(gap)}\n`)
    return exitStatus.done
  },
})
